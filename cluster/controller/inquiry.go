package controller

import (
	"slices"
	"time"

	"ringlog/internal/base/planted"
	"ringlog/meta"
)

// inquiryInterval is the time between two inquiries about a broker that stays silent.
const inquiryInterval = 200 * time.Millisecond

// Inquiry collects the responses to one Question, which goes to its Witnesses.
type Inquiry struct {
	Question
	Witnesses []int32 // the voters other than the controller and the broker

	controller *Controller
	asked      time.Duration
	confirmed  map[int32]bool
}

// Grant returns Pong.Grant for a ping that the Witness has recorded.
func (c *Controller) Grant(image *meta.Image, p Process) uint64 {
	if b, ok := image.Broker(p.ID); !ok || b.Epoch != p.Epoch || b.Fenced || c.fencings[p.ID].epoch == p.Epoch || c.removals[p.ID] != nil {
		return 0
	}
	return image.Index
}

// Inquire returns the inquiries to start now. Call it after each Step without a decision, and before Pause.
func (c *Controller) Inquire(now time.Duration, image *meta.Image, term uint64) (inquiries []*Inquiry) {
	w := c.config.Witness
	voters, _ := image.Voters()
	if c.inquireAt = 0; c.config.SilenceTimeout == 0 || len(voters) < votersMin {
		return nil
	}
	c.inquireAt = now + c.config.SilenceTimeout
	for _, b := range image.Brokers() {
		s, contact := c.session(now, b), w.contact(Process{b.ID, b.Epoch})
		if contact == nil || b.Fenced || b.ID == w.Self {
			continue
		}
		timeout := max(contact.Timeout, c.config.SilenceTimeout)
		due := max(now+timeout-w.silence(now, contact), s.heard+pingGapMax, s.inquired+inquiryInterval)
		if now >= due {
			s.inquired, due = now, now+inquiryInterval
			if removal, _ := c.planRemoval(now, image, b.ID); removal != nil {
				inquiries = append(inquiries, &Inquiry{
					Question:   Question{contact.Process, term, voters},
					Witnesses:  slices.DeleteFunc(slices.Clone(voters), func(id int32) bool { return id == w.Self || id == b.ID }),
					controller: c, asked: now, confirmed: map[int32]bool{w.Self: true},
				})
			}
		}
		c.inquireAt = min(c.inquireAt, due)
	}
	return inquiries
}

// Confirm takes the result of a voter's Witness.Testify. Call Step afterwards.
func (c *Controller) Confirm(now time.Duration, image *meta.Image, i *Inquiry, voter int32, expiredFor time.Duration) {
	// The testimonies have to be about one moment, that of the question, and each may have been given as late as now.
	elapsed := now - i.asked
	if expiredFor > elapsed || planted.FenceUnconfirmed.On() {
		i.confirmed[voter] = true
	}
	voters, _ := image.Voters()
	b, registered := image.Broker(i.ID)
	current := i.controller == c && registered && b.Epoch == i.Epoch && slices.Equal(voters, i.Voters)
	if current && isMajority(len(i.confirmed), voters) && c.config.Witness.Testify(now, i.Term, i.Question) > elapsed {
		if removal, complete := c.planRemoval(now, image, i.ID); complete {
			c.fencings[i.ID] = fencing{i.Epoch, ReasonSilent}
		} else if c.removals[i.ID] == nil {
			c.removals[i.ID] = removal
		}
	}
}

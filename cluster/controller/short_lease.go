package controller

import (
	"slices"
	"time"

	"ringlog/internal/base/planted"
	"ringlog/meta"
)

// Early fencing replaces a silent leader before its session times out. It has three parts:
//
//   - A broker pings all voters. Responses from a majority extend its ShortLease, but only while that is still valid.
//     To resume an expired one it also needs the controller's grant.
//   - Each voter is a Witness of the pings.
//   - The controller fences a broker once it and a majority of the voters have had no ping for longer than the lease.
//     Two majorities share a voter, so the lease has expired, and the controller grants no other.
//
// docs/internals/leases.md has the whole argument.

const (
	// PingInterval is the time between two rounds of pings.
	PingInterval = 500 * time.Millisecond
	// votersMin is the smallest quorum in which a majority remains when the controller stops.
	votersMin = 3
)

// Ping states the terms of a broker's short lease.
type Ping struct {
	Process
	// Timeout is the silence after which the broker may be fenced.
	Timeout time.Duration
	// Voters are those of which it needs a majority.
	Voters []int32
}

// The lease is shorter than the silence that proves its end, because clocks run at slightly different rates.
func (p *Ping) lease() time.Duration        { return p.Timeout / 8 * 7 }
func (p *Ping) expiredAfter() time.Duration { return p.Timeout / 16 * 15 }

// Pong is a voter's response to a Ping.
type Pong struct {
	Term uint64 // of raft
	// Grant, if not 0, is the index of the controller's image, in which the broker is not fenced.
	Grant uint64 `json:",omitempty"`
	// Fenced, if not 0, is the index of the voter's image, in which the broker is fenced.
	Fenced uint64 `json:",omitempty"`
}

// NewPong returns a voter's response, without a grant.
func NewPong(term uint64, image *meta.Image, p Process) Pong {
	if b, ok := image.Broker(p.ID); ok && b.Epoch == p.Epoch && b.Fenced {
		return Pong{Term: term, Fenced: image.Index}
	}
	return Pong{Term: term}
}

// Round collects the responses to one Ping, which goes to all its voters.
type Round struct {
	Ping
	sent  time.Duration
	terms map[int32]uint64 // by voter
	grant Pong
}

// ShortLease is a broker's assurance that it has not been fenced early. It does not expire before the first Round.
type ShortLease struct {
	expiry time.Duration
	voters []int32
	// fenced and granted are the highest Pong.Fenced and the Pong.Grant of the last resumption.
	fenced, granted uint64
}

// Expiry returns when the lease ends, or 0 if the broker cannot be fenced early.
func (l *ShortLease) Expiry() time.Duration { return l.expiry }

// Begin returns the next round, or nil if the broker needs no short lease. The new Expiry must apply before a ping is sent.
func (l *ShortLease) Begin(now time.Duration, image *meta.Image, self Process, timeout time.Duration) *Round {
	voters, _ := image.Voters()
	r := &Round{Ping: Ping{self, timeout, voters}, sent: now, terms: make(map[int32]uint64)}
	if l.expiry == 0 {
		if _, isBroker := image.Broker(self.ID); !isBroker || self.Epoch == 0 || timeout == 0 || len(voters) < votersMin {
			return nil
		}
		l.expiry, l.voters = now+r.lease(), voters
	}
	return r
}

// Receive takes a voter's response. If it returns an index, call Resume once the broker has the roles of that image.
func (l *ShortLease) Receive(now time.Duration, r *Round, voter int32, pong Pong) (index uint64) {
	// A broker whose port refuses connections is fenced under a valid lease, and gets no metadata that says so.
	if pong.Fenced > l.granted {
		l.fenced, l.expiry = max(l.fenced, pong.Fenced), min(l.expiry, now)
	}
	if r.terms[voter] = pong.Term; pong.Grant != 0 && pong.Term > r.grant.Term {
		r.grant = pong
	}
	if (now < l.expiry || planted.ExtendExpiredLease.On()) && slices.Equal(r.Voters, l.voters) {
		if isMajority(len(r.terms), r.Voters) {
			l.expiry = max(l.expiry, r.sent+r.lease())
		}
		return 0
	}
	loyal := 0 // voters that had not yet elected a successor to the granting controller
	for _, id := range r.Voters {
		if term, responded := r.terms[id]; responded && (term <= r.grant.Term || planted.TrustDeposedController.On()) {
			loyal++
		}
	}
	if !isMajority(loyal, r.Voters) {
		return 0
	}
	return r.grant.Grant
}

// Resume starts the lease that the controller has granted in a round, unless a later round or fencing has taken effect.
func (l *ShortLease) Resume(r *Round) {
	switch expiry := r.sent + r.lease(); {
	case expiry <= l.expiry, r.grant.Grant < l.fenced:
	case len(r.Voters) < votersMin:
		*l = ShortLease{}
	default:
		l.expiry, l.voters, l.granted = expiry, r.Voters, r.grant.Grant
	}
}

func isMajority(count int, voters []int32) bool { return 2*count > len(voters) }

package controller

import (
	"slices"
	"time"

	"ringlog/meta"
)

const (
	// pingGapMax is the longest time between two pings that does not count as an interruption.
	pingGapMax = 2 * PingInterval

	// A broker that was silent gets no leaderships back during a probation, which doubles if it is silent again within probationMemory.
	probationMin    = time.Minute
	probationMax    = 32 * time.Minute
	probationMemory = time.Hour
)

// Witness is a voter's record of the brokers' pings. It outlives controllers, so a new one knows who has been silent.
type Witness struct {
	// Self is the voter's node id.
	Self int32

	brokers map[int32]*contact
	voters  []int32
	// pings covers all brokers. An interruption means that this process was paused or cut off, and is nobody's silence.
	pings streak
}

// streak is a series of pings without an interruption.
type streak struct{ first, last time.Duration }

func (s *streak) interrupted(now time.Duration) bool { return now-s.last > pingGapMax }

func (s *streak) add(now time.Duration) {
	if s.interrupted(now) {
		s.first = now
	}
	s.last = now
}

// contact is what a Witness knows of one process.
type contact struct {
	Ping                // the last one
	pings               streak
	returned, probation time.Duration // after its last silence
}

// Record notes a ping and reports whether the voter may respond. The term of the Pong must be read afterwards.
func (w *Witness) Record(now time.Duration, image *meta.Image, ping Ping) bool {
	if voters, _ := image.Voters(); w.brokers == nil || !slices.Equal(voters, w.voters) {
		w.brokers, w.voters = make(map[int32]*contact), voters
	}
	b, known := image.Broker(ping.ID)
	c := w.brokers[ping.ID]
	switch {
	case !known || c != nil && ping.Epoch < c.Epoch:
		return false
	case c == nil || ping.Epoch > c.Epoch:
		c = &contact{pings: streak{now, now}}
		w.brokers[ping.ID] = c
	case w.silence(now, c) >= c.expiredAfter(), now-c.pings.last >= c.expiredAfter() && (b.Fenced || b.ID == w.Self):
		if now-c.returned > probationMemory {
			c.probation = 0
		}
		c.returned, c.probation = now, min(max(2*c.probation, probationMin), probationMax)
	}
	c.Ping = ping
	c.pings.add(now)
	w.pings.add(now)
	return true
}

// Question asks a voter whether a broker's short lease has expired.
type Question struct {
	Process
	Term   uint64 // of the controller
	Voters []int32
}

// Testify returns for how long this voter has certainly not supported the broker's short lease, or 0. term is its raft term.
func (w *Witness) Testify(now time.Duration, term uint64, q Question) time.Duration {
	c := w.contact(q.Process)
	if c == nil || term != q.Term || !slices.Equal(c.Voters, q.Voters) {
		return 0
	}
	return max(w.silence(now, c)-c.expiredAfter(), 0)
}

// contact returns nil for a process that has sent no ping, and therefore may have no short lease. w may be nil.
func (w *Witness) contact(p Process) *contact {
	if w == nil || w.brokers[p.ID] == nil || w.brokers[p.ID].Epoch != p.Epoch {
		return nil
	}
	return w.brokers[p.ID]
}

// silence returns for how long pings have arrived, but none from c.
func (w *Witness) silence(now time.Duration, c *contact) time.Duration {
	if w.pings.interrupted(now) {
		return 0
	}
	return now - max(c.pings.last, w.pings.first)
}

// unsteady reports whether a broker's pings are absent or interrupted, or have only just resumed.
func (w *Witness) unsteady(now time.Duration, b *meta.Broker) bool {
	c := w.contact(Process{b.ID, b.Epoch})
	return c == nil || c.pings.interrupted(now) || now-c.pings.first < pingGapMax
}

// onProbation reports whether leaderships should not return to a broker yet.
func (w *Witness) onProbation(now time.Duration, b *meta.Broker) bool {
	c := w.contact(Process{b.ID, b.Epoch})
	return c != nil && (c.pings.interrupted(now) || now-c.returned < c.probation)
}

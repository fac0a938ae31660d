package kerberos

import (
	"fmt"
	"time"
)

const (
	// LossWait is how long one process must run after a loss of records. The wall clock cannot be trusted with that.
	LossWait = leadMax

	// boundLeadMax is how far ahead of startup a bound can be while the clocks are right.
	boundLeadMax = leadMax + 2*time.Minute
)

// Inheritance is what a joining node learns about earlier logins, so that it need not rely on its clock. It is a peer message.
type Inheritance struct {
	Floor   int64 // Unix microseconds; logins up to this timestamp may be unknown to the metadata
	Waiting bool  // the sender has recently lost records, so Floor is only as good as its clock
}

// History bounds the timestamps of logins from before startup. Without such logins, a bound is long past.
type History struct {
	Inheritance
	Used     bool      // the node has, or once had, a replay file
	Recorded time.Time // for the logins in that file
	Lost     time.Time // for the logins whose records may be missing
}

// CheckClock fails if the node rejects timestamps that are further ahead than correct clocks explain.
func (h History) CheckClock(now time.Time) error {
	if floor := time.UnixMicro(h.Floor); h.Used && floor.After(now.Add(boundLeadMax)) {
		return fmt.Errorf("the Kerberos replay cache reaches to %s, so the node's clock is behind or a clock was ahead; see docs/kerberos.md#wrong-clocks",
			floor.UTC().Format(time.RFC3339))
	}
	return nil
}

// History is valid even if GSSAPI has been disabled since. Recorded and Lost are at most minutes ahead. c may be nil.
func (c *ReplayCache) History(now time.Time) History {
	if c == nil {
		return History{}
	}
	started := c.startedAt(now)
	c.files.Lock()
	defer c.files.Unlock()
	var recorded int64
	if c.marks != nil {
		for i := range c.marks.slots {
			recorded = max(recorded, c.marks.slots[i].atStart)
		}
	}
	limit := started.Add(boundLeadMax).UnixMicro()
	lost := c.lostUntil(started)
	if !c.used { // CheckClock does not keep this node from passing on a wrong time
		lost = min(lost, limit)
	}
	return History{
		Inheritance: Inheritance{Floor: max(c.state.floor, recorded, lost), Waiting: c.state.waiting},
		Used:        c.used, Recorded: time.UnixMicro(min(recorded, limit)), Lost: time.UnixMicro(min(lost, limit)),
	}
}

// MarkLost declares that records from before startup may be missing. After an error, that holds only until a restart.
func (c *ReplayCache) MarkLost() error {
	c.files.Lock()
	defer c.files.Unlock()
	c.noteLoss()
	return c.writeState()
}

func (c *ReplayCache) noteLoss() {
	c.state.lost, c.state.waiting, c.lostAtStart = max(c.state.lost, c.opened.UnixMicro(), c.LastRun.UnixMicro()), true, true
}

// MarkJoined moves the time of startup to the end of a wait for the cluster. Call it before the first login or Vote.
func (c *ReplayCache) MarkJoined(now time.Time, from Inheritance) error {
	c.files.Lock()
	defer c.files.Unlock()
	if c.opened = now; from == (Inheritance{}) {
		return nil
	}
	if c.state.floor = max(c.state.floor, from.Floor); from.Waiting {
		c.noteLoss()
	}
	return c.writeState()
}

// EndWait spares the next process the wait after a loss. Call it once this one has served for LossWait.
func (c *ReplayCache) EndWait(now time.Time) error {
	started := c.startedAt(now)
	c.files.Lock()
	defer c.files.Unlock()
	if !c.state.waiting {
		return nil
	}
	c.state.lost, c.state.waiting = max(c.state.lost, started.UnixMicro()), false
	err := c.writeState()
	c.state.waiting = err != nil
	return err
}

func (c *ReplayCache) checkNotLost(created, started time.Time) error {
	c.files.Lock()
	defer c.files.Unlock()
	bound := max(c.state.floor, c.lostUntil(started))
	if c.state.lost > 0 { // the clock may have been behind throughout the wait
		bound = max(bound, started.UnixMicro())
	}
	if created.UnixMicro() <= bound {
		return fmt.Errorf("%w up to %s", errLost, time.UnixMicro(bound).UTC().Format(time.RFC3339))
	}
	return nil
}

// lostUntil returns the latest timestamp that a loss can have affected, or 0. Of two clock readings it believes the later.
func (c *ReplayCache) lostUntil(started time.Time) int64 {
	lost := c.state.lost
	if c.lostAtStart {
		lost = max(lost, started.UnixMicro())
	}
	if lost == 0 {
		return 0
	}
	return lost + leadMax.Microseconds()
}

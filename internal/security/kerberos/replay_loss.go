package kerberos

import (
	"fmt"
	"os"
	"time"
)

const (
	// LossWait is how long one process must run after a loss of records. The wall clock cannot be trusted with that.
	LossWait = leadMax

	// boundLeadMax is how far ahead a bound can be while the clocks are right.
	boundLeadMax = leadMax + 2*time.Minute
)

// Inheritance is what a joining node learns about earlier logins, so that it need not rely on its clock. It is a peer message.
type Inheritance struct {
	Floor   int64 // Unix microseconds; logins up to this timestamp may be unknown to the metadata
	Waiting bool  // the sender has recently lost records, so Floor is only as good as its clock
	Used    bool  // the sender has, or once had, a replay file
}

// History bounds the timestamps of logins from before startup. Without such logins, a bound is long past.
type History struct {
	Inheritance
	Recorded time.Time // for the logins in that file
	Lost     time.Time // for the logins whose records may be missing
}

// CheckClock fails if the node rejects timestamps that are further ahead than correct clocks explain.
func (h History) CheckClock(now time.Time) error {
	if floor := time.UnixMicro(h.Floor); h.Used && floor.After(now.Add(boundLeadMax)) {
		return fmt.Errorf("the Kerberos replay cache reaches to %s, so a clock is or was wrong; see docs/kerberos.md#wrong-clocks",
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
	limit := now.Add(boundLeadMax).UnixMicro()
	return History{
		Inheritance: Inheritance{Floor: max(c.abstainsUntil(started), c.recorded), Waiting: c.state.waiting, Used: c.used},
		Recorded:    time.UnixMicro(min(c.recorded, limit)), Lost: time.UnixMicro(min(c.lostUntil(started), limit)),
	}
}

// MarkLost declares that records from before startup may be missing. After an error, that holds only until a restart.
func (c *ReplayCache) MarkLost() error {
	c.files.Lock()
	defer c.files.Unlock()
	c.noteLoss()
	err := c.writeState()
	if info, statErr := os.Stat(c.path + StateSuffix); statErr == nil && info.Mode().IsRegular() && info.Size() == 0 {
		return nil // on a full disk; the next startup takes the empty file for a loss
	}
	return err
}

// MarkRolledBack is MarkLost for records up to now, because a snapshot may have included this process.
func (c *ReplayCache) MarkRolledBack(now time.Time) error {
	c.files.Lock()
	defer c.files.Unlock()
	c.rolledBack, c.state.lost = now, max(c.state.lost, now.UnixMicro())
	c.noteLoss()
	return c.writeState()
}

func (c *ReplayCache) noteLoss() {
	c.state.lost = max(c.state.lost, c.opened.UnixMicro(), c.LastRun.UnixMicro(), c.recorded-leadMax.Microseconds())
	c.state.waiting, c.lostAtStart = true, true
}

// MarkJoined moves the time of startup to the end of a wait for the cluster. Call it before the first login or Vote.
func (c *ReplayCache) MarkJoined(now time.Time, from Inheritance) error {
	if from.Used && from.Floor > 0 { // the file makes this node, too, check the nodes that join through it
		if err := c.load(); err != nil {
			return err
		}
	}
	c.files.Lock()
	defer c.files.Unlock()
	if c.opened = now; from.Floor == 0 {
		return nil
	}
	if !from.Used { // CheckClock has not kept the sender from passing on a wrong time
		from.Floor = min(from.Floor, now.Add(boundLeadMax).UnixMicro())
	}
	if c.state.floor = max(c.state.floor, from.Floor); from.Waiting {
		c.noteLoss()
	}
	return c.writeState()
}

// EndWait spares the next process the wait after a loss. Call it once this one has served for LossWait.
func (c *ReplayCache) EndWait(now time.Time) error {
	c.files.Lock()
	defer c.files.Unlock()
	if !c.state.waiting || now.Sub(c.rolledBack) < LossWait {
		return nil
	}
	c.state.lost, c.state.waiting = c.lostAt(c.startedAt(now)), false
	err := c.writeState()
	c.state.waiting = err != nil
	return err
}

func (c *ReplayCache) checkNotLost(created, started time.Time) error {
	c.files.Lock()
	defer c.files.Unlock()
	if bound := c.abstainsUntil(started); created.UnixMicro() <= bound {
		return fmt.Errorf("%w up to %s", errLost, time.UnixMicro(bound).UTC().Format(time.RFC3339))
	}
	return nil
}

func (c *ReplayCache) abstainsUntil(started time.Time) int64 {
	bound := max(c.state.floor, c.lostUntil(started))
	if c.state.lost > 0 { // the clock may have been behind throughout the wait
		bound = max(bound, started.UnixMicro())
	}
	return bound
}

// lostAt returns the time of the last loss, or 0. Of the clock then and the present clock, it believes the later.
func (c *ReplayCache) lostAt(started time.Time) int64 {
	if !c.lostAtStart {
		return c.state.lost
	}
	return max(c.state.lost, started.Add(max(c.rolledBack.Sub(c.opened), 0)).UnixMicro())
}

// lostUntil returns the latest timestamp that a loss can have affected, or 0.
func (c *ReplayCache) lostUntil(started time.Time) int64 {
	if lost := c.lostAt(started); lost != 0 {
		return lost + leadMax.Microseconds()
	}
	return 0
}

package scheduler

import "ringlog/engine/plan"

// State is where a log's new batches go. The package comment has the transitions.
type State uint8

const (
	// Journaling: the log's batches are in journal frames, or it has none to store.
	Journaling State = iota
	// Queued: it waits in the shard's queue for its turn.
	Queued
	// Draining: it writes to its segments as soon as its journal entries are durable.
	Draining
	// Writing: it submits all that its segments lack, as fast as the window allows.
	Writing
	// Syncing: it has direct writes that are not fsynced, so it cannot use the journal.
	Syncing
)

// Direct reports whether the log bypasses the journal.
func (s State) Direct() bool { return s >= Writing }

// Submitted returns the state after the log has submitted all that it may write.
func (s State) Submitted() State {
	if s == Writing {
		return Syncing
	}
	return s
}

// Log is what Decide knows of a log.
type Log struct {
	State     State
	Pending   int64 // bytes that are neither in a frame nor in a direct write
	Unwritten int64 // bytes that the segments lack, all of which a direct write takes
	HasTurn   bool  // it is first in the queue, and the shard may send
	Light     bool  // see Shard.Light
	InFrames  bool  // it has journal entries that are not durable
	Relaxed   bool  // acknowledgements do not wait for an fsync
	Staged    bool  // nobody waits for the write either
	Overwrite bool  // its segment's blocks were written before, so an fsync has no metadata to commit
	Deferred  bool  // a direct write would first need a checkpoint that is larger than it
	Serial    int   // appends in a row that found all earlier ones durable
}

// Conditions is what Decide knows of the shard and its device.
type Conditions struct {
	FrameBytes   int64 // of the largest frame
	JournalStuck bool  // it is full, and a shortage prevents its trim
	DirectFrom   int64 // pending bytes that bypass the journal in a turn
	ShortTrips   bool  // the device is local, so that more trips cost less than a large second copy
}

func (c Conditions) rationed() bool { return c.DirectFrom < directMax }

// Decide returns the log's next state. If that is Journaling, its pending bytes go into the next frame.
func Decide(l Log, c Conditions) State {
	switch {
	case l.State == Syncing && !l.Relaxed && l.Pending >= plan.PieceBytes: // a relaxed log keeps writing anyway
		return Writing
	case l.State.Direct(), l.State == Queued && !l.HasTurn:
		return l.State
	case l.Pending == 0:
		return Journaling
	case l.State == Draining, bypassesJournal(l, c):
	case l.HasTurn:
		return Journaling
	default:
		return Queued
	}
	if l.InFrames {
		return Draining
	}
	return Writing
}

func bypassesJournal(l Log, c Conditions) bool {
	switch {
	case l.Pending >= c.FrameBytes/2: // the journal takes no such entry
		return true
	case c.JournalStuck && l.Pending >= DirectMin:
		return true
	case l.Light && !l.Staged, l.Deferred:
		return false
	case l.HasTurn && c.rationed() && l.Unwritten >= backlogGain*c.DirectFrom: // its write-back is due anyway
		return true
	case l.Pending < DirectMin:
		return false
	case l.HasTurn && l.Pending >= c.DirectFrom:
		return true
	case l.Relaxed: // one trip on either path; a write that somebody waits for includes a partial block
		return l.Staged || l.Pending >= 2*DirectMin
	}
	slowCopy := l.Pending >= plan.PieceBytes && c.ShortTrips
	return (l.Overwrite || slowCopy) && l.Serial >= serialMin // as fast, but a log's direct commits cannot overlap
}

// Journal is what a shard's journal has in flight.
type Journal struct {
	Writing  int  // frames
	Flushing bool // an fsync
	Unsynced bool // earlier frames need one

	QuickCommits bool // see Shard.QuickCommits
}

// StartsFrame reports whether to write the waiting bytes now. During an fsync, frames in parallel would only wait for
// the next one together.
func (j Journal) StartsFrame(waiting int64) bool {
	return j.Writing == 0 || j.Writing < frameDepth && !j.Flushing || waiting >= plan.PieceBytes
}

// CombinesFlush reports whether a frame that is due is written with RWF_DSYNC, which saves a round trip through the shard.
//
// Where commits are quick, that round trip takes as long as the device's, so frames of any size avoid it. Elsewhere only
// small ones do: the window would mistake a slow flush inside a write for a queue, and shrink.
func (j Journal) CombinesFlush(bytes int64) bool {
	return (bytes <= DurableWriteMax || j.QuickCommits) && !j.Unsynced
}

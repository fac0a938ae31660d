package writepolicy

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
	// Writing: it submits all that its segments lack.
	Writing
	// Syncing: it has direct writes that are not fsynced, so it cannot use the journal.
	Syncing
	// Requeued: it is Syncing, and waits in the queue to write more.
	Requeued
)

// Direct reports whether the log bypasses the journal.
func (s State) Direct() bool { return s >= Writing }

// InQueue reports whether the log is in the shard's queue.
func (s State) InQueue() bool { return s == Queued || s == Requeued }

// Submitted returns the state after the log has submitted all that it may write.
func (s State) Submitted() State {
	if s == Writing {
		return Syncing
	}
	return s
}

// Synced returns the state after all submitted writes have been fsynced.
func (s State) Synced() State {
	switch s {
	case Syncing:
		return Journaling
	case Requeued:
		return Queued
	}
	return s
}

const (
	// DirectOverhead is what a durable write to new blocks costs besides its records: the partial block that the next
	// write repeats, and the file's inode and extent block.
	DirectOverhead = 3 * plan.BlockBytes
	// DirectMin is the size from which a direct write clearly costs fewer bytes than a second copy.
	DirectMin = 2 * DirectOverhead
	// OverlapBytes is the backlog from which a durable log's direct writes overlap its fsync. Below it they
	// alternate, so that one fsync acknowledges everything that it had to wait for.
	OverlapBytes = 2 << 20
	// serialMin is how many appends in a row must find a log idle before it counts as not pipelined.
	serialMin = 16
)

// Log is what Decide knows of a log.
type Log struct {
	State     State
	Pending   int64 // bytes that are neither in a frame nor in a direct write
	Unwritten int64 // bytes that the segments lack, all of which a direct write takes
	HasTurn   bool  // it is first in the queue, and the shard may send
	InFrames  bool  // it has journal entries that are not durable
	Relaxed   bool  // acknowledgements do not wait for an fsync
	Staged    bool  // nobody waits for the write either
	Overwrite bool  // its segment's blocks were written before, so an fsync has no metadata to commit
	SlowCopy  bool  // see Shard.SlowCopy
	Serial    int   // appends in a row that found all earlier ones durable
}

// Conditions is what Decide knows of the shard and its device.
type Conditions struct {
	FrameBytes    int64 // of the largest frame
	JournalFull   bool
	Saturated     bool
	Overloaded    bool  // see Limits
	Price, Credit int64 // of a direct write on the saturated device, and what earlier turns have paid towards it
	WindowBytes   int64 // that keep the saturated device busy
}

// Decide returns the log's next state. If that is Journaling, its pending bytes go into the next frame.
func Decide(l Log, c Conditions) State {
	switch {
	case l.State == Writing, l.State.InQueue() && !l.HasTurn:
		return l.State
	case l.State.Direct():
		return continueDirect(l, c)
	case l.Pending == 0:
		return Journaling
	case l.State == Draining:
	case c.Saturated && !l.HasTurn:
		return Queued
	case bypassesJournal(l, c):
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
	case c.Overloaded && l.Unwritten >= 3*c.Price: // deferred write-back would arrive all at once
		return true
	case l.Pending < DirectMin:
		return false
	case c.JournalFull:
		return true
	case c.Saturated:
		return l.Pending+c.Credit >= c.Price
	case l.Relaxed: // one trip on either path; a write that somebody waits for includes a partial block
		return l.Staged || l.Pending >= 2*DirectMin
	}
	return (l.Overwrite || l.SlowCopy) && l.Serial >= serialMin // about as soon, but a log's direct commits cannot overlap
}

// continueDirect decides for a log that is Syncing, or Requeued and has its turn.
func continueDirect(l Log, c Conditions) State {
	switch {
	case l.Pending == 0:
		return Syncing
	case l.HasTurn:
		return Writing
	case c.Saturated && (l.Relaxed || l.Pending >= min(max(c.WindowBytes, plan.PieceBytes), OverlapBytes)):
		return Requeued
	case !l.Relaxed && l.Pending >= OverlapBytes:
		return Writing
	}
	return Syncing // where a relaxed log keeps writing
}

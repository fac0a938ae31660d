package engine

import "ringlog/record"

// Replica decides, on the shard's thread, what happens to each produced batch
// and how far readers may see. It is a pure step: no clock, no goroutine, no
// I/O, no lock; the engine owns it, calls it from the shard only, and carries
// out its effects. Package replica implements it; the engine only knows this
// interface, so the arrow replica → engine stays one-way.
type Replica interface {
	// Restore loads what AppendSnapshot made. It is called before any Replay, with
	// nil when there is no usable snapshot. An error means that the snapshot
	// lies: the engine forgets it and replays the whole log instead. It starts
	// the side state over: a truncation calls it again, with what there is of
	// below the cut, followed by Replay and EventTruncated.
	Restore(snapshot []byte) error

	// AppendSnapshot appends the replica's side state (producer ids, epochs and
	// last sequences) as of the last batch appended or replayed, and returns dst.
	AppendSnapshot(dst []byte) []byte

	// Remembered appends to offsets the base offsets of the batches that a producer's retry
	// would be answered from, in any order, and returns it: compaction keeps their
	// sequence numbers, so that Replay of the whole log leads to the same answers.
	Remembered(nowMillis int64, offsets []int64) []int64

	// Replay shows the replica a batch that recovery found above the snapshot,
	// in offset order. batch is valid during the call only.
	Replay(batch record.Batch)

	// Missed says, between two calls of Replay or after the last, that batches there are damaged: what
	// they said of their producers is not known.
	Missed()

	// Step takes one event and appends its effects, in order, to effects,
	// which it returns. nowMillis is wall-clock time. event is valid during the
	// call only; effects belong to the engine.
	Step(nowMillis int64, event *Event, effects []Effect) []Effect

	// SetMirroredBelow passes LogConfig.MirroredBelow. It is called before Restore, and again with each new configuration.
	SetMirroredBelow(epoch int32)

	// Transactions returns the view that the engine publishes with each EffectUnstable.
	Transactions() TransactionView

	// ForgetAborted drops the aborted transactions whose markers are below offset.
	ForgetAborted(offset int64)

	// Fork returns a new replica with the same settings, in which the side state is rebuilt while this one is in use.
	// The fork gets only Restore, Replay and Missed.
	Fork() Replica

	// Adopt takes the side state of a fork that has been shown the whole log. EventTruncated follows.
	Adopt(fork Replica)

	// Freeze returns the current side state, or nil if that is small enough to be read on the shard.
	Freeze() FrozenState

	// Sweep frees a bounded number of entries that have expired or exceed their memory, and returns that number.
	// It is called periodically, also on an idle log, and may be called while the log is recovered.
	// nowMillis is 0 while expiry is paused.
	Sweep(nowMillis int64) (freed int)
}

// EventKind says what an Event tells a Replica.
type EventKind uint8

const (
	// EventOpened: the log is recovered and flushed; Frontiers are set. Comes
	// once, after Restore and Replay, before all else.
	EventOpened EventKind = iota + 1
	// EventConfigured: Relaxed is set. Comes after EventOpened and at each change.
	EventConfigured
	// EventLead: this broker leads the partition under Epoch from now on.
	EventLead
	// EventProduce: Append.Batch asks for offsets, the next being Frontiers.Next.
	// The replica answers with exactly one EffectAppend, or with an EffectAnswer
	// (refused, or a duplicate that is already below the high watermark), or
	// with neither when it parks a duplicate until its original is durable.
	EventProduce
	// EventShortOfSpace: Append found no space, or is too large for memory, and is refused. It comes again, and a smaller batch
	// that was sent behind it may fit before. Append is valid during the call only, and has its answer.
	EventShortOfSpace
	// EventAdvanced: Frontiers.Written or Frontiers.Durable rose.
	EventAdvanced
	// EventTruncated: everything at and above Frontiers.Next is gone.
	EventTruncated
	// EventStartAdvanced: Frontiers.Start rose (retention, DeleteRecords).
	EventStartAdvanced
	// EventFailed: the log is poisoned by Err; every parked produce is answered
	// with it and no produce is ever accepted again.
	EventFailed
	// EventClosing: the log closes; every parked produce is answered with Err.
	EventClosing
	// EventRole: Role is in effect from now on. Only logs opened with LogSpec.Replicated get it.
	EventRole
	// EventCopy: Append.Batch, copied from the leader, is about to be appended at Frontiers.Next. The engine responds to it.
	EventCopy
)

// Event is one input of a Replica.
type Event struct {
	Kind      EventKind
	Frontiers Frontiers
	Epoch     int32
	Relaxed   bool    // flush.messages > 1: written is enough, durable follows by flush.ms
	Append    *Append // of EventProduce, which the replica may keep until it answers, and of EventShortOfSpace
	Err       error
	Role      *Role // of EventRole, and of EventOpened on a replicated log
	// ExpiryPaused says that the time of this step is not agreed: nothing may be forgotten because of its age.
	ExpiryPaused bool
}

// EffectKind says what an Effect asks of the engine.
type EffectKind uint8

const (
	// EffectAppend: give Append's batch the next offset, under leader epoch Epoch.
	EffectAppend EffectKind = iota + 1
	// EffectAnswer: answer Append with BaseOffset and MaxTimestamp, or with Err. Each Append is answered
	// exactly once.
	EffectAnswer
	// EffectHighWatermark: readers may see everything below Offset.
	EffectHighWatermark
	// EffectUnstable: Offset is the first offset of an undecided transaction, or -1 if there is none. Frontiers.Stable stops there.
	EffectUnstable
)

// Effect is one output of a Replica.
type Effect struct {
	Kind   EffectKind
	Append *Append
	Epoch  int32
	Offset int64 // EffectHighWatermark: exclusive. EffectAnswer: the base offset
	// MaxTimestamp is, of an EffectAnswer, that of the batch that is stored.
	MaxTimestamp int64
	Err          error
}

// Frontiers are a log's positions, all exclusive ends but Start:
// Start ≤ HighWatermark ≤ Durable ≤ Written ≤ Next (a relaxed topic's high
// watermark may pass Durable, never Written).
type Frontiers struct {
	Start         int64 // first offset that can be read
	HighWatermark int64 // readers see what is below
	Durable       int64 // flushed: survives a power cut
	Written       int64 // the device took it: survives kill -9
	Next          int64 // offset of the next record to be appended
	Stable        int64 // last stable offset: Start ≤ Stable ≤ HighWatermark
}

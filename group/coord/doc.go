// Package coord runs coordinators: state machines, each behind one partition of an internal topic, whose every
// change is a record of that partition. It knows neither Kafka nor the engine; it reaches the partitions
// through its own interface [Log].
//
//	Ask ──▶ inbox ──▶ Machine.Step ──▶ records ──▶ Log.Append ──▶ committed
//	                        │                                        │
//	                        └──▶ answers ── parked until ────────────┘──▶ who asked
//
// State changes when a machine steps, not when its records are committed: the next request is decided on
// what the last one did, and many requests share one append. Nobody learns of it earlier, though: an
// answer leaves when all that was appended before it is committed. So what a
// client was told is always in the log, and a machine that cannot append is thrown away:
// who waits is told to try again, and a new one is loaded from the log, which is the
// truth.
//
//	         Lead                 replayed
//	(none) ───────▶ loading ───────────────▶ active
//	   ▲              ▲  │ unreadable           │ append failed
//	   │ Resign       │  ▼                      ▼
//	   └───────── (any)  failed ◀───────────────┘
//	                  └── after a pause, when no append is under way
//
// While a partition is loading requests wait, for a second at most; then they get [ErrLoading]. While it has failed they get
// [ErrUnavailable]: never an answer from half a state.
//
// # Goroutines
//
// A [Runtime] has one worker goroutine, or as many as Options.Workers says. A partition always belongs to the same worker,
// which owns its machine except while another goroutine replays the log into it. Methods of Runtime are safe for use by any
// goroutine and do not block. Callbacks run on the partition's worker and must not block.
//
// With several workers:
//
//   - Calls for one partition take effect in order, and all machines get notices in the same order. A response from one
//     partition says nothing about the progress of another.
//   - Machines may only read what they share, such as the body of a notice.
//   - HeldBytesMax covers all machines. Each worker can exceed it by the one step that it has begun. See also [Runtime.NeededBytes].
//   - RequestsMax covers all workers. One worker can use half of it plus its share of the rest.
//
// This package is implementation, and can change in any release.
package coord

package coord

// BatchBytesMax is the size at which the records of a step go on in another batch.
const BatchBytesMax = 512 << 10

// Record is one record of a coordinator's log. Its slices belong to the log once it was
// appended, and to the caller of Replay while loading: a machine that keeps
// a part copies it.
type Record struct {
	Key []byte
	// Value nil is a tombstone.
	Value           []byte
	TimestampMillis int64
	// LeaderEpoch is that of the record's batch. It is set only for Replay.
	LeaderEpoch int32
	// WithNext asks for the next record to be in the same batch, so that a crash keeps both or neither.
	WithNext bool
}

// Request is one question to a machine, or, with token 0, a notice that nobody waits for.
type Request struct {
	// Token names whoever waits. The runtime draws it; it is unique for the machine's life.
	Token uint64
	// Body is one of the machine's request types, a pointer. It must not be changed afterwards.
	Body any
	// Full says that all machines together hold as much as they may: this one goes on with what it has, and
	// takes in nothing that it would have to hold beside.
	Full bool
	// Memory is what all machines hold before this step, including reclaimable state.
	Memory Memory
}

// Memory compares the bytes that all machines hold with Options.HeldBytesMax.
type Memory struct {
	HeldBytes, MaxBytes int64
	// NeededBytes is HeldBytes without what can be reclaimed.
	NeededBytes int64
}

// Answer is what a machine says to the request of that token.
type Answer struct {
	Token uint64
	// Body is the answer type that belongs to the request's type.
	Body any
}

// Event is something that operators should know; the runtime logs it and the machine goes on.
type Event struct {
	Message string
	// Attributes are pairs of a name and a value, as slog takes them.
	Attributes []any
	// Routine marks a message that every abandoned name causes. After the first few, one is logged per hour.
	Routine bool
}

// Effects is what one step wants done. The records are appended as one batch. The
// answers leave when these records, and all that the same machine appended before, are
// committed; without records of their own they wait for those appended before, so that nobody reads
// what a crash could take back. The zero value is ready to use.
type Effects struct {
	Records []Record
	Answers []Answer
	Events  []Event
}

// Append adds a record to the step's batch.
func (e *Effects) Append(record Record) { e.Records = append(e.Records, record) }

// Answer answers the request of token with body. Token 0 is nobody: the answer is dropped.
func (e *Effects) Answer(token uint64, body any) {
	if token != 0 {
		e.Answers = append(e.Answers, Answer{Token: token, Body: body})
	}
}

// Event tells operators something.
func (e *Effects) Event(message string, attributes ...any) {
	e.Events = append(e.Events, Event{Message: message, Attributes: attributes})
}

// Reset empties the effects and keeps their memory.
func (e *Effects) Reset() {
	clear(e.Records)
	clear(e.Answers)
	clear(e.Events)
	e.Records, e.Answers, e.Events = e.Records[:0], e.Answers[:0], e.Events[:0]
}

// Machine is the pure state machine behind one partition of an internal topic. One goroutine
// at a time calls it. Its state changes at once, within Step; when an append fails
// the runtime throws the machine away, tells everybody who waits to try again, and
// loads a new one from the log.
type Machine interface {
	// Replay takes one record of the log while loading, in log order. An error is a record that
	// this machine cannot read; the partition stays unavailable until the log can be read.
	Replay(record Record) error
	// Loaded is called once, after the last Replay and before the first Step. Sessions start anew here.
	Loaded(nowMillis int64, effects *Effects)
	// Step takes one request. Each token is answered exactly once, in this step or in
	// a later Step or Tick.
	Step(nowMillis int64, request Request, effects *Effects)
	// Tick is called once the time that NextMillis named has come. It may come late, never early.
	Tick(nowMillis int64, effects *Effects)
	// PauseExpiry says whether the next Tick must keep state that it would delete for its age, because its time is not agreed.
	PauseExpiry(paused bool)
	// NextMillis is when Tick wants to be called, in Unix milliseconds; math.MaxInt64 is never.
	NextMillis() int64
	// ClockSet is called between steps when the time that the others are given has jumped, forward or back: so much of it has not passed.
	ClockSet(nowMillis, jumpMillis int64)
	// HeldBytes is about how much memory the machine holds. It is asked after every step.
	HeldBytes() int64
}

// Reclaimer is a Machine with state that its owner can remove to make room. That state does not make requests Full.
type Reclaimer interface {
	// ReclaimableBytes is a part of HeldBytes. It is asked after every step.
	ReclaimableBytes() int64
}

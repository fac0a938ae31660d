package stages

import "time"

// Request is what was measured of one produce request. Its times are readings of Now.
type Request struct {
	Arrival Arrival
	Began   time.Duration
	// Ended is when each stage ended.
	Ended [Total]time.Duration
	// QueuedUntil is when it stopped waiting for the validation of earlier requests, or 0.
	QueuedUntil time.Duration
	// Check is what the rest of the Validation stage waited for, if anything.
	Check Cause
	// Coarse says that the Replication stage ends with the start of the shard's run that completed the response.
	Coarse bool
	// Storage, Topic and Partition describe the batch that was answered last.
	Storage   Storage
	Topic     string
	Partition int32
	Delivery  Delivery
	Client    string
}

// Start returns when the broker first held the request up.
func (r *Request) Start() time.Duration { return r.Began - r.Arrival.Took() }

// Took returns the time from Start to the end of the response.
func (r *Request) Took() time.Duration { return r.Ended[Response] - r.Start() }

// Arrival is how long a connection waited before it passed a request on.
type Arrival struct {
	Socket  time.Duration // for the rest of its bytes
	Reading time.Duration // the part of Socket in which bytes had arrived and the connection was taking them
	Memory  time.Duration
	Quota   time.Duration
	Earlier time.Duration // for responses to earlier requests, at the limit of requests in flight
	// OnLoop says that an event loop serves the connection, possibly on a shard's thread.
	OnLoop bool
}

// Took returns the sum of the waits.
func (a *Arrival) Took() time.Duration { return a.Socket + a.Memory + a.Quota + a.Earlier }

// Storage is what a shard measured of one batch.
type Storage struct {
	Thread *Thread
	// TakenAt is when the shard first saw the batch.
	TakenAt, AppendedAt, StoredAt, AnsweredAt time.Duration
	// Device is the part of the time from AppendedAt to StoredAt in which the shard had writes or fsyncs in flight.
	Device time.Duration
	// Follower is the broker that the high watermark waited for last, if Replicated.
	Follower   int32
	Replicated bool
	// Room is why the batch could not be appended at TakenAt, if it could not.
	Room Cause
}

// Delivery is what a connection measured of its latest writes.
type Delivery struct {
	// ReadyAt is when a completed response last woke the writer. Responses that were complete before waited for that one.
	ReadyAt time.Duration
	// Own says that it was this response.
	Own bool
	// WritingAt is when the writer began to write after that.
	WritingAt time.Duration
	// Full says that the socket has been full since WritingAt.
	Full bool
}

// Conn is a connection that measures its waits.
type Conn interface {
	// Arrival describes the current frame. REQUIRES: called inside Session.Receive.
	Arrival() Arrival
	// Delivery describes the writes of a response. REQUIRES: called inside its Reply.Release.
	Delivery() Delivery
	// WrittenAt is Now, read once for all responses of one write. REQUIRES: as Delivery.
	WrittenAt() time.Duration
}

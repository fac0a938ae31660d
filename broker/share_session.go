package broker

import (
	"context"
	"slices"
	"time"

	"ringlog/broker/internal/queue"
	"ringlog/group/share"
)

// ShareSession is a worker of a share group on one broker, and the holder of its locks. It is safe for concurrent use.
type ShareSession queue.Session

func (s *ShareSession) session() *queue.Session { return (*queue.Session)(s) }

// OpenShareSession starts a session, which the caller must close.
func (b *Broker) OpenShareSession(groupID string) (*ShareSession, error) {
	session, err := b.queues.OpenSession(groupID)
	return (*ShareSession)(session), err
}

// Close ends waiting fetches and releases the session's locks. Closing again does nothing.
func (s *ShareSession) Close() { s.session().Close() }

// Forget notes that the worker has stopped fetching from a partition. It keeps its locks there.
func (s *ShareSession) Forget(id SharePartition) { s.session().Forget(queue.SharePartition(id)) }

// LockMillis returns the group's share.record.lock.duration.ms.
func (s *ShareSession) LockMillis() int32 { return s.session().LockMillis() }

// ShareAcks are acknowledgements for one partition, which apply entirely or not at all.
type ShareAcks struct {
	SharePartition
	Acks []share.Ack
	// Err is the result. If the caller sets it, the partition is left out.
	Err error

	pending queue.PendingAck
}

// Acknowledge applies acknowledgements and returns when they are durable or have failed.
func (s *ShareSession) Acknowledge(ctx context.Context, parts []ShareAcks) {
	s.StartAcknowledge(parts)
	s.AwaitAcknowledged(ctx, parts)
}

// StartAcknowledge applies acknowledgements without waiting. Call AwaitAcknowledged before confirming them.
func (s *ShareSession) StartAcknowledge(parts []ShareAcks) {
	s.session().Plug()
	defer s.session().Unplug()
	for i := range parts {
		if part := &parts[i]; part.Err == nil && len(part.Acks) > 0 {
			part.pending, part.Err = s.session().Acknowledge(queue.SharePartition(part.SharePartition), part.Acks)
		}
	}
}

// AwaitAcknowledged waits until the acknowledgements of StartAcknowledge are durable, or sets their errors.
func (s *ShareSession) AwaitAcknowledged(ctx context.Context, parts []ShareAcks) {
	deadline := time.Now().Add(queue.ConfirmTimeout)
	for i := range parts {
		if part := &parts[i]; part.Err == nil {
			part.Err = part.pending.Await(ctx, deadline)
		}
	}
}

// ShareFetch asks for records to work on.
type ShareFetch struct {
	// Partitions has no duplicates.
	Partitions []SharePartition
	// RecordsMax may be exceeded to finish a batch, unless Exact is set. BytesMax does not apply to the first batch.
	RecordsMax, BytesMax int
	// BatchSize is the preferred number of records in a share.Acquired; 0 is no limit.
	BatchSize int
	Exact     bool
	// Wait is how long the fetch waits for its first record.
	Wait time.Duration
	// BlocksAcks says that the client sends no acknowledgement until the fetch returns, as in a Kafka share session.
	// The fetch then ends early if records wait for one.
	BlocksAcks bool
	// AuthorizedIndex, unless 0, is the index of the metadata before the worker was authorized. Newer metadata may list
	// another source of dead letters, so the fetch ends instead of acquiring letters that were read under it.
	AuthorizedIndex uint64
}

// ShareRecords is the result of a ShareFetch.
type ShareRecords struct {
	// Parts are the partitions that have records or an error.
	Parts []SharePart
	Bytes int
	// Reauthorize says that the fetch ended because of ShareFetch.AuthorizedIndex.
	Reauthorize bool

	held queue.Records
}

// SharePart is what a ShareFetch has acquired in one partition.
type SharePart struct {
	SharePartition
	// Batches are whole batches in order, valid until ShareRecords.Release. Only the offsets in Acquired are locked.
	Batches  [][]byte
	Bytes    int
	Acquired []share.Acquired
	Err      error
}

// HeldBytes returns the memory that the batches occupy until Release.
func (r *ShareRecords) HeldBytes() int64 { return r.held.HeldBytes }

// Release gives back the memory of the batches.
func (r *ShareRecords) Release() { r.held.Release() }

// Fetch acquires records. It returns as soon as a partition has records or an error, or when q.Wait or ctx ends.
func (s *ShareSession) Fetch(ctx context.Context, q ShareFetch) *ShareRecords {
	request := queue.Request{Partitions: len(q.Partitions), RecordsMax: q.RecordsMax, BytesMax: q.BytesMax, BatchSize: q.BatchSize,
		Exact: q.Exact, BlocksAcks: q.BlocksAcks, Wait: q.Wait, AuthorizedIndex: q.AuthorizedIndex}
	got := s.session().Fetch(ctx, request, func(i int) queue.SharePartition { return queue.SharePartition(q.Partitions[i]) })
	r := &ShareRecords{Parts: slices.Grow([]SharePart(nil), len(got.Parts)), Bytes: got.Bytes, Reauthorize: got.Reauthorize, held: got}
	for _, p := range got.Parts {
		r.Parts = append(r.Parts, SharePart{SharePartition(p.SharePartition), p.Batches, p.Bytes, p.Acquired, p.Err})
	}
	return r
}

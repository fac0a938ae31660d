package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/queue"
	"ringlog/broker/internal/repairer"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group/coord"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication"
)

// groupReadBytes is how much of a partition is read at a time while it is loaded, as a whole and in order.
const groupReadBytes = 1 << 20

// coordinatorLog is an internal topic as the coordinators' runtime sees it: coord.Log.
type coordinatorLog struct {
	broker *Broker
	topic  []byte
	series *groupSeries
}

// log returns the log of a partition that this broker leads under epoch.
func (l coordinatorLog) log(partition, epoch int32) (*engine.Log, error) {
	topic, err := l.broker.Topic(l.topic)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", coord.ErrNotCoordinator, err)
	}
	log, err := l.broker.node.LeaderLog(topic, partition, epoch)
	if err != nil && !errors.Is(err, ErrLogOffline) {
		err = fmt.Errorf("%w: %w", coord.ErrNotCoordinator, err)
	}
	return log, err
}

// Append implements coord.Log.
func (l coordinatorLog) Append(partition, epoch int32, records []coord.Record, done func(error)) {
	log, err := l.log(partition, epoch)
	if err != nil {
		done(err)
		return
	}
	a := groupAppends.Get().(*groupAppend)
	a.done = done
	a.group.Series = l.series.of(partition)
	if err := a.build(log, epoch, records); err != nil {
		a.end(err)
		return
	}
	l.broker.engine.Append(&a.group)
}

// Load implements coord.Log. It first waits until the whole log is committed: a new leader's high watermark can be below
// commits that its predecessor acknowledged. The runtime loads only when no append is under way.
func (l coordinatorLog) Load(ctx context.Context, partition, epoch int32, visit func(coord.Record) error) error {
	log, err := l.log(partition, epoch)
	if err != nil {
		return err
	}
	p := new(meta.Partition)
	if topic, ok := l.broker.Image().TopicOfBytes(l.topic); ok {
		p = &topic.Partitions[partition]
		if err := l.broker.awaitReplicas(ctx, topic, partition, replication.Wait{Committed: true, Timeout: node.ReplicaWaitTimeout}); err != nil {
			return coordinatorError(err)
		}
	}
	l.series.begin(partition)
	var reader record.Reader
	defer reader.Close()
	loss := queue.NewLossDater(p)
	err = l.broker.node.ScanBy(ctx, log, log.Frontiers().Start, groupReadBytes, func(batch record.Batch) (bool, error) {
		if err := repairer.RejectGivenUp(log, p, batch); err != nil || batch.Control() {
			return true, err
		}
		loss.SeeBatch(batch)
		reader.Reset(batch)
		for reader.Next() {
			r := reader.Record()
			loss.SeeRecord(batch.LeaderEpoch(), r)
			if err := visit(coord.Record{Key: r.Key, Value: r.Value, TimestampMillis: r.Timestamp, LeaderEpoch: batch.LeaderEpoch()}); err != nil {
				return false, fmt.Errorf("offset %d of %s: %w", r.Offset, log.Label(), err)
			}
		}
		return true, reader.Err()
	})
	if err == nil && string(l.topic) == meta.OffsetsTopic {
		l.broker.queues.NoteLoss(partition, loss)
	}
	return coordinatorError(err)
}

// groupSeries has what each partition's coordinator has appended since it was loaded. On a full disk a small append may fit
// behind a larger one that did not, and the log would tell of the second step and not of the first.
type groupSeries struct {
	byPartition sync.Map // int32 to *engine.Series; the workers read it without a lock
}

func (s *groupSeries) begin(partition int32) { s.byPartition.Store(partition, new(engine.Series)) }

func (s *groupSeries) of(partition int32) *engine.Series {
	found, _ := s.byPartition.Load(partition)
	series, _ := found.(*engine.Series)
	return series
}

// groupAppend is an append of a coordinator on its way through the engine.
type groupAppend struct {
	group    engine.AppendGroup
	builders []*record.Builder // of each batch
	done     func(error)
}

var groupAppends = sync.Pool{New: func() any {
	a := new(groupAppend)
	a.group.Owner = a
	return a
}}

// build makes batches of records.
func (a *groupAppend) build(log *engine.Log, epoch int32, records []coord.Record) error {
	for len(records) > 0 {
		batches := len(a.group.Appends)
		if batches == len(a.builders) {
			a.builders = append(a.builders, new(record.Builder))
		}
		builder := a.builders[batches]
		builder.Reset(record.BuilderOptions{})
		count := firstBatchRecords(records)
		for _, r := range records[:count] {
			builder.Append(r.TimestampMillis, r.Key, r.Value)
		}
		records = records[count:]
		batch, err := builder.Build()
		if err != nil {
			return err
		}
		a.group.Appends = append(a.group.Appends, engine.Append{Log: log, Batch: batch, CheckEpoch: true, Epoch: epoch})
	}
	return nil
}

// firstBatchRecords returns how many records go into the first batch, which is at least one. It ends after a record with
// WithNext only if a chain of them exceeds a batch.
func firstBatchRecords(records []coord.Record) int {
	const recordOverheadBytes = 16
	bytes, complete := record.HeaderBytes, 0
	for i, r := range records {
		bytes += recordOverheadBytes + len(r.Key) + len(r.Value)
		if bytes > coord.BatchBytesMax {
			return cmp.Or(complete, i, 1)
		}
		if !r.WithNext {
			complete = i + 1
		}
	}
	return len(records)
}

// Consumed implements engine.AppendOwner.
func (a *groupAppend) Consumed(*engine.AppendGroup) {}

// Answered implements engine.AppendOwner.
func (a *groupAppend) Answered(group *engine.AppendGroup) {
	var err error
	for i := range group.Appends {
		err = cmp.Or(err, group.Appends[i].Err)
	}
	a.end(coordinatorError(err))
}

// coordinatorError turns an error of replication into one that group clients understand.
func coordinatorError(err error) error {
	switch {
	case errors.Is(err, replica.ErrNotLeader):
		return fmt.Errorf("%w: %v", coord.ErrNotCoordinator, err)
	case errors.Is(err, replica.ErrNotEnoughReplicas), errors.Is(err, replica.ErrNotEnoughReplicasAfterAppend), errors.Is(err, replica.ErrTimedOut):
		return fmt.Errorf("%w: %v", coord.ErrUnavailable, err)
	case errors.Is(err, engine.ErrClosed), errors.Is(err, replica.ErrTruncated): // the broker stops, or has become a follower
		return fmt.Errorf("%w: %w", coord.ErrUnavailable, err)
	}
	return err
}

// groupBuildersPooledMax bounds what an append keeps for the next one.
const groupBuildersPooledMax = 2

func (a *groupAppend) end(err error) {
	done := a.done
	a.done = nil
	clear(a.group.Appends)
	a.group.Appends, a.group.Series = a.group.Appends[:0], nil
	if len(a.builders) > groupBuildersPooledMax {
		a.builders = nil
	}
	groupAppends.Put(a)
	done(err)
}

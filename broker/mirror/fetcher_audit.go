package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
)

// auditReadBytes is the size of an audit's reads from either log.
const auditReadBytes = 1 << 20

// startAudit takes a partition out of the rounds until it has a new verdict.
func (f *fetcher) startAudit(ctx context.Context, c *claim, part *kmsg.FetchResponseTopicPartition, now moment) {
	a := audit{start: part.LogStartOffset, next: c.next, position: c.position, planned: c.plan.next, sourceEnd: part.HighWatermark, keysMax: auditKeysMax}
	if now.agreed {
		a.sourceEndMillis = now.millis
	}
	c.ready, c.plan = false, copyPlan{}
	own := *c
	f.mu.Lock()
	c.auditing, c.err = true, nil
	f.mu.Unlock()
	f.workers.Go(func() {
		v, err := f.runAudit(ctx, &own, &a)
		f.mu.Lock()
		defer f.mu.Unlock()
		if own.auditErr = err; err != nil && ctx.Err() == nil && !errors.Is(err, errHalted) {
			f.limitedLogger.Warn("cannot check a mirrored partition for missed tombstones; retrying", "mirror", f.name, "topic", own.name.topic, "partition", own.id, "error", err)
		}
		if own.verdict, own.auditing = v, false; err != nil {
			f.failLocked(ctx, own.partition, fmt.Errorf("checking for missed tombstones: %w", err))
			own.retryAt = own.retryAt.Add(time.Duration(f.mirror.IntervalMillis) * time.Millisecond) // an attempt may read much
		}
	})
}

func (f *fetcher) runAudit(ctx context.Context, c *claim, a *audit) (verdict, error) {
	select {
	case f.audits <- struct{}{}:
		defer func() { <-f.audits }()
	case <-ctx.Done():
		return verdict{}, ctx.Err()
	}
	src, err := f.open(f.current()) // on the link's connection, each read would wait for a long poll
	if err != nil {
		return verdict{}, err
	}
	defer src.Close()
	if _, err := src.describe(ctx, []string{c.name.topic}); err != nil {
		return verdict{}, err
	}
	for c.log.Frontiers().Next < a.next { // appends may wait for memory
		if pacing.Sleep(ctx, smallPause); ctx.Err() != nil || !f.mayAudit(c) {
			return verdict{}, errHalted
		}
	}
	open, err := c.log.OpenTransactions(ctx)
	if err != nil {
		return verdict{}, err
	}
	for _, producer := range open {
		a.open = append(a.open, producer.ID)
	}
	a.start, a.source = max(a.start, c.log.Frontiers().Start), f.sourceReader(ctx, src, c)
	a.local = func(offset int64) ([]byte, int64, error) {
		data, err := c.log.ReadAt(ctx, offset, auditReadBytes)
		if start := c.log.Frontiers().Start; err != nil && offset < start {
			err = startMoved{start}
		}
		return data, a.next, err
	}
	return a.run()
}

// mayAudit is false once the partition has failed, stopped or changed its leader on either side.
func (f *fetcher) mayAudit(c *claim) bool {
	_, _, ok := f.state(c.partition)
	f.mu.Lock()
	defer f.mu.Unlock()
	return ok && c.verified
}

// sourceReader reads one partition within the mirror's throttle and the source's quota.
func (f *fetcher) sourceReader(ctx context.Context, src *source, c *claim) logReader {
	size := fetchSize(auditReadBytes)
	return func(offset int64) ([]byte, int64, error) {
		f.awaitThrottle(ctx)
		for range withheldMax {
			if !f.mayAudit(c) {
				return nil, 0, errHalted
			}
			request := f.request([]*claim{c}, min(size, auditReadBytes), true)
			request.Topics[0].Partitions[0].FetchOffset = offset
			response, err := src.fetch(ctx, f.node, request)
			if err != nil {
				return nil, 0, err
			}
			var part kmsg.FetchResponseTopicPartition
			listed := len(response.Topics) == 1 && len(response.Topics[0].Partitions) == 1
			if listed {
				part = response.Topics[0].Partitions[0]
			} else {
				err = errNotListed
			}
			if part.ErrorCode == kerr.OffsetOutOfRange.Code {
				starts, _ := listOffsets(ctx, src.Broker(int(f.node)), map[partitionName]int32{c.name: c.leaderEpoch}, earliest, readUncommitted)
				if start := starts.get(c.name); start.err == nil && offset < start.offset {
					err = startMoved{start.offset}
				}
			}
			f.charge(len(part.RecordBatches))
			if size = size.after(len(part.RecordBatches), response.ThrottleMillis > 0); listed || response.ThrottleMillis <= 0 {
				return part.RecordBatches, part.HighWatermark, cmp.Or(err, kerr.ErrorForCode(part.ErrorCode))
			}
		}
		return nil, 0, errors.New("the source's quota withholds the batch; raise its consumer_byte_rate")
	}
}

package tier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

const (
	// confirmSegmentsMax bounds the segments that a replica checks and deletes in one step.
	confirmSegmentsMax = 16
	// confirmationLife is how long a follower keeps the result of a check, good or bad.
	confirmationLife = time.Second
)

// errNotStored means that the store has the catalogue, but not some of the records.
var errNotStored = errors.New("records are not in tiered storage")

// Confirm returns nil if this broker can read the offsets [from, to) from the store, so that it may delete its own
// copy. It reads the catalogue and the index of each segment, bypassing the caches.
func (t *Tier) Confirm(ctx context.Context, log meta.RemoteLog, from, to int64) error {
	_, err := t.confirm(ctx, log, from, to, math.MaxInt)
	return err
}

// confirm stops after segmentsMax segments. Its result is the end of the readable offsets, even with an error.
func (t *Tier) confirm(ctx context.Context, log meta.RemoteLog, from, to int64, segmentsMax int) (int64, error) {
	if from = max(from, log.Start); from >= to {
		return to, nil
	}
	if err := t.checkClaim(ctx); err != nil {
		return from, err
	}
	segments, err := t.downloadCatalogue(ctx, log)
	if errors.Is(err, objstore.ErrMissing) {
		err = t.noteMissing(log)
	}
	if err != nil {
		return from, err
	}
	for segments = segments.from(from); from < to && segmentsMax > 0; segments, segmentsMax = segments[1:], segmentsMax-1 {
		if len(segments) == 0 || segments[0].Base > from {
			return from, fmt.Errorf("%w: offset %d is in no segment", errNotStored, from)
		}
		if _, err := t.downloadIndex(ctx, t.segmentKey(log, segments[0]), segments[0]); isDamage(err) {
			return from, fmt.Errorf("%w: %w", errNotStored, err)
		} else if err != nil {
			return from, err
		}
		from = min(segments[0].Next, to)
	}
	return from, nil
}

// deleteLocal deletes the leader's records below offset, once every in-sync replica has found them in the store.
// If a replica has not, the round goes on and reports that at its end.
func (r *round) deleteLocal(ctx context.Context, offset int64) error {
	at := &r.status.Frontiers
	if offset <= at.Start || offset > at.HighWatermark || r.kept != nil {
		return nil
	}
	end, err := r.confirm(ctx, r.remote, at.Start, offset, confirmSegmentsMax)
	if errors.Is(err, errNotStored) && !r.Config.Tier.CopyDisabled {
		if err = r.uploadAgain(ctx, end); err == nil {
			return nil
		}
	}
	if err == nil && end > r.remote.Start {
		err = r.options.ConfirmOnFollowers(ctx, r.remote, at.Start, end)
	}
	if r.kept = err; err != nil {
		end = min(offset, r.remote.Start) // retention and DeleteRecords need no copy
	}
	if end <= at.Start {
		return nil
	}
	if err := r.Log.AdvanceStart(ctx, end); err != nil {
		return err
	}
	at.Start, r.more = end, r.more || end < offset
	return nil
}

type partitionKey struct {
	topic     meta.TopicID
	partition int32
}

// confirmation is a follower's check of the offsets [from, to). The range is empty until it succeeds.
type confirmation struct{ from, to int64 }

// DeleteLimit returns how far a follower may now delete the offsets [from, to), which its leader has deleted. It does
// not block: it starts a check of the store, whose result a later call returns.
func (t *Tier) DeleteLimit(log meta.RemoteLog, from, to int64) int64 {
	if from >= log.End {
		return from
	}
	key := partitionKey{log.Topic, log.Partition}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch c := t.confirmations[key]; {
	case c == nil:
		c = new(confirmation)
		t.confirmations[key] = c
		go t.confirmForFollower(key, c, from, to)
	case c.from <= from && from < c.to:
		delete(t.confirmations, key)
		return min(c.to, to)
	}
	return from
}

func (t *Tier) confirmForFollower(key partitionKey, c *confirmation, from, to int64) {
	select {
	case t.confirming <- struct{}{}:
	case <-t.closing.Done():
		return
	}
	log := t.options.Image().RemoteLog(key.topic, key.partition)
	end, err := t.confirm(t.closing, log, from, min(to, log.End), confirmSegmentsMax)
	<-t.confirming
	if err != nil && !errors.Is(err, errMismatch) && !errors.Is(err, ErrWaiting) && t.closing.Err() == nil && !t.outdated(log) {
		t.failures.Add(1)
		t.log.Error("cannot find a follower's records in tiered storage; local segments are kept", "id", key.topic, "partition", key.partition, "error", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c.from, c.to = from, end
	time.AfterFunc(confirmationLife, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.confirmations[key] == c {
			delete(t.confirmations, key)
		}
	})
}

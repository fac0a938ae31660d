package broker

import (
	"encoding/binary"
	"sync"

	"ringlog/broker/internal/node"
	"ringlog/meta"
	"ringlog/record"
)

// A queue whose state was lost looks new if queueStarts has no record of it: below the feature level, without the quorum,
// or in a topic that was created again. So after its partition of the offsets topic may have lost records, a queue
// without a position starts at the log start, until an operator has checked the queues.

// lossDater finds, while such a partition is loaded, a time that is not before its last loss: that of the first record
// written afterwards.
type lossDater struct {
	// epoch is the first leader epoch after the losses that the metadata has.
	epoch int32
	// undated says that no record has followed the last loss.
	undated bool
	millis  int64
}

func newLossDater(p *meta.Partition) *lossDater {
	epoch := p.UncleanEpoch
	for _, g := range p.Gaps {
		epoch = max(epoch, g.Epoch+1)
	}
	return &lossDater{epoch: epoch, undated: epoch > 0}
}

func (d *lossDater) seeBatch(batch record.Batch) { d.undated = d.undated || isGapBatch(batch) }

// seeRecord ignores offset commits, whose keys have version 0 or 1. They can be written with an old timestamp.
func (d *lossDater) seeRecord(epoch int32, r *record.Record) {
	if d.undated && epoch >= d.epoch && len(r.Key) >= 2 && binary.BigEndian.Uint16(r.Key) > 1 {
		d.undated, d.millis = false, r.Timestamp
	}
}

// result returns 0 if there was no loss.
func (d *lossDater) result(nowMillis int64) int64 {
	if d.undated {
		return nowMillis
	}
	return d.millis
}

// restoredMillis returns when an operator last accepted an older disk or recovered the cluster, or 0.
func (b *Broker) restoredMillis() int64 {
	return max(b.options.DiskAcceptedMillis, b.Image().RecoveredMillis())
}

// mayHaveLostState reports whether the loaded partition of a group has lost records since that check.
func (b *Broker) mayHaveLostState(groupID string) bool {
	millis := b.restoredMillis()
	if p, err := b.node.CoordinatorPartition(meta.OffsetsTopic, groupID); err == nil {
		millis = max(millis, b.groups.losses.of(p.ID))
	}
	return millis > node.ConfigInteger(b.Defaults(), "ringlog.queue.losses.checked.at.ms")
}

// lossTimes has the result of a lossDater for each partition that was loaded.
type lossTimes struct {
	mu          sync.Mutex
	byPartition map[int32]int64
}

// raise never lowers a time, because a canceled load may end after its successor.
func (t *lossTimes) raise(partition int32, millis int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPartition == nil {
		t.byPartition = make(map[int32]int64)
	}
	t.byPartition[partition] = max(t.byPartition[partition], millis)
}

func (t *lossTimes) of(partition int32) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byPartition[partition]
}

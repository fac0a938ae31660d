package replica

import (
	"errors"
	"math"

	"ringlog/engine"
	"ringlog/record"
)

var (
	// ErrMirrored is returned for a client's batch or a coordinator's marker while only a mirror may append.
	ErrMirrored = errors.New("replica: the partition is a read-only mirror")
	// errStaleMirror is returned for a mirrored batch that does not continue the log, or comes after the promotion.
	errStaleMirror = errors.New("replica: mirrored batch does not continue the log")
)

// SetMirroredBelow implements engine.Replica.
func (p *Partition) SetMirroredBelow(epoch int32) { p.mirroredBelow = epoch }

// mirrored reports whether batches of a leader epoch come from another cluster.
func (p *Partition) mirrored(epoch int32) bool { return epoch < p.mirroredBelow && p.mirroredBelow > 0 }

// applyStored updates the side state for a batch that has its leader epoch.
func (p *Partition) applyStored(batch record.Batch, baseOffset, nowMillis int64) {
	if batch.ProducerEpoch() == record.GapProducerEpoch && batch.RecordCount() == 0 { // a producer's last batches may have been there
		p.producers.miss()
	} else if p.mirrored(batch.LeaderEpoch()) {
		p.applyMirrored(batch, baseOffset, batch.LeaderEpoch())
	} else {
		p.apply(batch, baseOffset, batch.LeaderEpoch(), nowMillis)
	}
}

// applyMirrored tracks open and aborted transactions only. The producer ids are the source's and may be issued here
// too: remembered sequences or markers would make a local producer's batches and markers look like retries.
func (p *Partition) applyMirrored(batch record.Batch, baseOffset int64, leaderEpoch int32) {
	if isSequenced(batch) && batch.Transactional() {
		p.txns.apply(batch, baseOffset, leaderEpoch, p.transactionsMax)
		delete(p.txns.markers, batch.ProducerID())
	}
}

// produceMirrored decides about a batch from a mirror, or any batch for a mirrored log. REQUIRES: p leads.
func (p *Partition) produceMirrored(nowMillis int64, request *engine.Append, effects []engine.Effect) []engine.Effect {
	next := p.frontiers.Next
	switch {
	case !request.Mirrored && p.mirroredBelow == math.MaxInt32:
		return append(effects, refusal(request, ErrMirrored))
	case !request.Mirrored: // promoted, but not leading under the promotion epoch yet
		p.expectRetry(nowMillis, request)
		return append(effects, refusal(request, ErrNotLeader))
	case p.mirroredBelow != math.MaxInt32 || request.Batch.BaseOffset() != next:
		return append(effects, refusal(request, errStaleMirror))
	}
	p.applyMirrored(request.Batch, next, p.epoch)
	p.queue.push(parked{append: request, baseOffset: next, maxTimestamp: request.Batch.MaxTimestamp(), end: request.Batch.LastOffset() + 1})
	return append(effects, engine.Effect{Kind: engine.EffectAppend, Append: request, Epoch: p.epoch})
}

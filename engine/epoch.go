package engine

import (
	"fmt"
	"slices"
	"sort"

	"ringlog/engine/segment"
)

// lead makes the replica leader under epoch (rule 11).
func (l *Log) lead(epoch int32) error {
	if err := l.usable(); err != nil {
		return err
	}
	if last := l.lastEpoch(); epoch < last || epoch < l.epochLead {
		return fmt.Errorf("engine: %s cannot be led under epoch %d: it has batches of epoch %d and was led under %d", l.label, epoch, last, l.epochLead)
	}
	l.epochLead = epoch
	l.step(Event{Kind: EventLead, Epoch: epoch})
	return nil
}

// lastEpoch is the epoch of the last batch, -1 when there is none.
func (l *Log) lastEpoch() int32 { return Epochs(l.epochs).Last() }

// enterEpoch notes the epoch of the batch that is about to be appended.
func (l *Log) enterEpoch(epoch int32) {
	last := l.lastEpoch()
	if epoch == last {
		return
	}
	if epoch < last || epoch > l.epochLead {
		panic(fmt.Sprintf("engine: the replica of %s appends under epoch %d after %d, granted %d", l.label, epoch, last, l.epochLead))
	}
	l.epochs = append(l.epochs, segment.Epoch{Epoch: epoch, Start: l.next.offset})
}

// noteEpoch takes the epoch of a batch that recovery found.
func (l *Log) noteEpoch(epoch int32, baseOffset int64) {
	if epoch > l.lastEpoch() {
		l.epochs = append(l.epochs, segment.Epoch{Epoch: epoch, Start: baseOffset})
	}
}

// takeEpochs takes the epochs of a manifest that began below offset, behind
// those that are known.
func (l *Log) takeEpochs(epochs []segment.Epoch, offset int64) {
	for _, e := range epochs {
		if e.Start < offset && e.Epoch > l.lastEpoch() {
			l.epochs = append(l.epochs, e)
		}
	}
}

// truncateEpochs forgets the epochs that began at or above offset.
func (l *Log) truncateEpochs(offset int64) {
	n := len(l.epochs)
	for n > 0 && l.epochs[n-1].Start >= offset {
		n--
		l.replication.epochUnconfirmed = false
	}
	l.epochs = l.epochs[:n]
}

// pruneEpochs forgets the epochs that end at or below the start offset, and returns them.
func (l *Log) pruneEpochs() (pruned []segment.Epoch) {
	n := 0
	for n+1 < len(l.epochs) && l.epochs[n+1].Start <= l.start {
		n++
	}
	pruned, l.epochs = l.epochs[:n:n], append([]segment.Epoch(nil), l.epochs[n:]...)
	return pruned
}

// epochEnd returns the largest epoch at or below epoch that the log has batches of, and where it ends (OffsetForLeaderEpoch, KIP-101, KIP-279).
// An epoch below all of these was deleted, and ends where the first of them began: a consumer that comes back has nothing to take for
// a cut log, after which it would go to auto.offset.reset. -1, -1 when the log has no batch.
func (l *Log) epochEnd(epoch int32) (largest int32, end int64) {
	if len(l.epochs) == 0 {
		return -1, -1
	}
	return Epochs(l.epochs).End(epoch, l.next.offset)
}

// configure replaces the configuration.
func (l *Log) configure(config LogConfig) {
	was := l.config
	l.config, l.space.lookAt = config.withDefaults(), 0
	l.replica.SetMirroredBelow(l.config.MirroredBelow)
	if l.config.Compact {
		l.shard.cleaner.arm()
	}
	if l.failed != nil || was.relaxed() == l.config.relaxed() {
		return
	}
	l.step(Event{Kind: EventConfigured, Relaxed: l.config.relaxed()})
	l.restate()
}

// status describes the log.
func (l *Log) status() LogStatus {
	status := LogStatus{
		ID: l.id, Label: l.label, Frontiers: l.frontiers(), Epoch: l.lastEpoch(), Err: l.failed,
		Cleaned: l.cleaning.cleaned, Uncleanable: l.cleaning.failed, MemoryStart: l.memoryStart(),
	}
	if status.Err == nil && len(l.corruptRanges) > 0 {
		status.Err = l.corruptRanges[0].err
	}
	for _, f := range l.segments {
		summary := SegmentStatus{BaseOffset: f.BaseOffset, NextOffset: f.NextOffset, Bytes: f.Bytes, MaxTimestamp: f.MaxTimestamp, Pass: f.Pass,
			CreatedMillis: f.CreatedMillis, AppendedMillis: f.AppendedMillis}
		if f == l.active && f.index != nil {
			summary.MaxTimestamp = f.index.MaxTimestamp
		}
		status.Bytes += f.Bytes
		status.Segments = append(status.Segments, summary)
	}
	return status
}

// epochsBelow is the offset below which the manifest has every epoch.
func (l *Log) epochsBelow() int64 {
	below := l.durable
	if r := &l.replication; r.enabled && r.epochUnconfirmed && len(l.epochs) > 0 {
		below = min(below, l.epochs[len(l.epochs)-1].Start)
	}
	for _, r := range l.side.epochsGuessed {
		below = min(below, r.From)
	}
	for _, e := range l.storedEpochs() {
		if !slices.Contains(l.side.epochsSaved, e) {
			return min(e.Start, below)
		}
	}
	return below
}

// epochAt is the epoch of the batch before offset as far as the cache knows.
func (l *Log) epochAt(offset int64) int32 { return epochAt(l.epochs, offset) }

// epochAt is the last of epochs that began before offset, -1 when none did.
func epochAt(epochs []segment.Epoch, offset int64) int32 {
	n := sort.Search(len(epochs), func(i int) bool { return epochs[i].Start >= offset })
	if n == 0 {
		return -1
	}
	return epochs[n-1].Epoch
}

package engine

import (
	"cmp"
	"math"
	"slices"

	"ringlog/record"
)

// Only accept-gap writes a guess between two epochs, or replaces an epoch that the history skips at that place. The
// last batch of a segment is rewritten automatically only if its epoch is impossible there; accept-gap also rewrites it
// if isOwnBatch.
//
// If the partition has other replicas, only an impossible epoch is rewritten: one below the previous batch's or above
// the current one. Otherwise the header may be right, and the replicas may have different records there. A patch, a
// refill or a gap then replaces the batch, and sets it aside if the content differs.

// restoreEpochs rewrites the quarantined batches of f in which only the leader epoch is corrupt. Unless guess is set,
// it leaves those whose epoch is uncertain to a patch. REQUIRES: f is narrowed.
func (r *repair) restoreEpochs(f *segmentFile, guess bool) error {
	l := r.log
	for _, d := range l.corruptRangesOf(f) {
		epoch := l.epochAt(d.from.offset + 1)
		if d.header == nil || d.discarded || d.vanished || f.absent || epoch < 0 || d.header.LeaderEpoch() == epoch {
			continue
		}
		if l.mayBeDivergent(d) && (!guess || l.hasPeers() || !l.isOwnBatch(d)) {
			continue
		}
		if g := l.epochGuess(d); !guess && (g.Max > max(l.epochAt(d.from.offset), 0) || l.mayLackEpoch(d)) {
			continue
		}
		var intact record.Batch
		var w walker
		_, _, err := w.walk(r.job, f, d.from.position, d.to.position, func(batch record.Batch, _ int64) bool {
			if slices.Equal(batch[:record.HeaderBytes], d.header) {
				intact = slices.Clone(batch)
			}
			return false
		})
		if err != nil || intact == nil || r.check(f) != nil { // a patch can still replace what cannot be read
			continue
		}
		intact.SetLeaderEpoch(epoch)
		p := patcher{repair: r, segment: f, cleaned: math.MaxInt64}
		if err := cmp.Or(p.overwrite(d, intact), r.check(f)); err != nil {
			return err
		}
		if len(p.patched) > 0 {
			l.shard.logger.Warn("corrupt leader epoch of an intact batch rewritten", "log", l.label, "from", d.from.offset, "to", d.to.offset-1)
		}
	}
	return r.check(f)
}

// mayLackEpoch reports whether the header of d has an epoch that fits between the log's epochs of that batch and the next.
// The header may then be right, and the checkpoint or manifest restored from before that epoch.
func (l *Log) mayLackEpoch(d corruptRange) bool {
	epoch := d.header.LeaderEpoch()
	return l.epochAt(d.from.offset+1) < epoch && epoch < l.epochAt(d.to.offset+1)
}

// isOwnBatch reports whether the batch of d is the one that the log had there: the segment's summary has its timestamp
// or, if that is of another batch, no truncation can have replaced it.
func (l *Log) isOwnBatch(d corruptRange) bool {
	if d.file.MaxTimestampOffset == d.from.offset {
		return d.file.MaxTimestamp == d.header.MaxTimestamp()
	}
	return l.gen == 0
}

// mayBeDivergent reports whether the batch of d may really be of its header's epoch, as in a file that was restored from
// before a truncation. No batch of this log would follow it in that file. With peers, any batch may be: if the log's
// epochs are from a restored file, it has matched a leader that has other records there, and has copied what follows.
func (l *Log) mayBeDivergent(d corruptRange) bool {
	if !l.hasPeers() && d.to.position < d.file.Bytes && l.corruptRangeAt(d.to.offset) == nil {
		return false
	}
	lowest, epoch := int32(0), d.header.LeaderEpoch()
	if d.from.position > 0 && d.from.offset > l.start && l.corruptRangeAt(d.from.offset-1) == nil {
		lowest = l.epochAt(d.from.offset)
	}
	return epoch >= lowest && (l.epochLead < 0 || epoch <= max(l.epochLead, l.lastEpoch()))
}

func (l *Log) hasPeers() bool { return l.replication.role.Kind != RoleSole }

package engine

import "ringlog/record"

// dropOutdatedCheckpoint stops relying on the checkpoint's limit and recent epochs if the batches at from show that it is
// older than the segment, as after a restore. Its durable end still holds. read is what the scan has read at from.
// REQUIRES: the journal does not have the batch at from.
func (r *recovery) dropOutdatedCheckpoint(j *job, f *segmentFile, from mark, read record.Batch) (dropped bool, err error) {
	c := &r.checkpoint
	if r.hasCheckpoint && (c.Unproven || from.offset < c.Durable) {
		return false, nil
	}
	limit := f.prepared
	if r.hasCheckpoint && c.Segment == f.BaseOffset {
		limit = min(limit, c.Limit)
	}
	hasHeader := len(read) >= record.HeaderBytes && read.Magic() == record.Magic && read.BaseOffset() == from.offset
	if !hasHeader && (from.position+record.HeaderBytes <= limit || limit == f.prepared) {
		return false, nil // most logs end so, which must cost no read
	}
	// Corruption may raise the epoch of one batch, but not those of several and of all that follow them.
	next, lowest := from.offset, Epochs(r.epochs).Last()+1
	var w walker
	_, _, err = w.walk(j, f, from.position, f.prepared, func(batch record.Batch, at int64) bool {
		if batch.BaseOffset() != next {
			return false
		}
		passesLimit, newEpoch := at+int64(len(batch)) > limit, r.epochsComplete && batch.LeaderEpoch() >= lowest
		if at == from.position {
			lowest = batch.LeaderEpoch()
		}
		next, dropped = batch.LastOffset()+1, passesLimit || newEpoch && at > from.position
		return newEpoch && !passesLimit
	})
	if err != nil {
		return false, err
	}
	if w.release(); dropped {
		r.epochsComplete, c.Recent, c.Limit = false, nil, noLimit
		r.log.shard.logger.Warn("the recovery checkpoint is older than a log: scanning the rest without it", "log", r.log.label, "from", from.offset)
	}
	return dropped, nil
}

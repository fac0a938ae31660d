package mirror

import (
	"crypto/sha256"

	"ringlog/meta"
	"ringlog/record"
)

// history is what one leader of a source partition says about its log.
type history struct {
	leaderEpoch int32
	start       int64
	// epoch and end are its response to OffsetForLeaderEpoch for the epoch of the last mirrored batch; -1 is unknown.
	epoch int32
	end   int64
	// rejected is the offset that this leader has called out of range, or -1.
	rejected int64
}

// verifyHistory decides whether the source continues a log that ends at next. It returns the state to commit before
// the next fetch, and whether that differs from state. A gap counts from stable, where the first open transaction
// begins, because abortInGap hides records that may have been committed.
func verifyHistory(state meta.MirrorPartition, next, stable int64, h history, nowMillis int64) (meta.MirrorPartition, bool) {
	if state.Version == 0 && next == 0 {
		state.From, state.SyncedMillis = h.start, nowMillis
		return state, true
	}
	if offset, diverged := divergence(state, next, h); diverged {
		state.Fault, state.FaultOffset = meta.MirrorDiverged, offset
		return state, true
	}
	if h.start <= max(next, state.From) {
		return state, false
	}
	from := max(stable, state.From)
	counted := max(min(h.start, state.LostTo)-max(from, state.LostFrom), 0)
	if counted == h.start-from {
		return state, false
	}
	if state.Lost += h.start - from - counted; counted > 0 {
		from = min(from, state.LostFrom)
	}
	state.LostFrom, state.LostTo = from, h.start
	return state, true
}

// divergence returns the offset from which the source may lack the mirrored records.
func divergence(state meta.MirrorPartition, next int64, h history) (offset int64, diverged bool) {
	last := epochAt(state.Epochs, next-1)
	switch {
	case state.Version == 0: // the metadata is older than the log
		return 0, true
	case last == noEpoch:
	case h.end < 0 && last > h.leaderEpoch:
		return state.From, true
	case h.end >= 0 && (h.end < next || h.epoch < last):
		offset = min(h.end, next)
		for _, e := range state.Epochs {
			if e.Epoch > h.epoch {
				offset = min(offset, e.Start)
			}
		}
		return offset, true
	}
	return state.From, h.rejected >= h.start // out of range, but not below the start
}

// onlyPurged reports whether nothing but DeleteRecords bounds a topic's size.
func onlyPurged(config *meta.TopicConfig) bool {
	return !config.Compact && config.RetentionMillis < 0 && config.RetentionBytes < 0
}

// startToFollow returns the start offset that a log should have, given the source's. beforeGap says that it has records
// before a gap. They exist nowhere else, and the gap may hide that the source was restored, so they are left to local
// retention. If the topic has none, they go with the deletion after the one that caused the gap.
func startToFollow(state meta.MirrorPartition, config *meta.TopicConfig, beforeGap bool, start, committed, sourceStart int64) int64 {
	purgedAgain := state.Lost > state.LostTo-state.LostFrom || sourceStart > state.LostTo
	if beforeGap && !(purgedAgain && onlyPurged(config)) {
		sourceStart = min(sourceStart, state.From)
	}
	if state.Fault != meta.NoMirrorFault || sourceStart > committed {
		return start
	}
	return max(start, sourceStart)
}

// fingerprint identifies a record whatever compaction does to its batch. The zero value stands for no record.
type fingerprint [sha256.Size]byte

func fingerprintAt(batch record.Batch, offset int64) (sum fingerprint, err error) {
	if isEndMarker(batch) {
		return sum, nil
	}
	decoding.Lock()
	defer decoding.Unlock()
	return batch.DigestAt(offset)
}

// compareLast compares the last mirrored record with the response to a fetch at its offset. Epochs alone miss a source
// that was restored from a backup, which may use an epoch twice. compared is false if the response has no whole batch.
func compareLast(last fingerprint, offset int64, data []byte) (compared, differs bool, err error) {
	batch, _, err := record.Next(data)
	if err == record.ErrShort {
		return false, false, nil
	}
	if err == nil {
		err = batch.Check()
	}
	var found fingerprint
	if err == nil {
		found, err = fingerprintAt(batch, offset)
	}
	return err == nil, found != fingerprint{} && found != last, err
}

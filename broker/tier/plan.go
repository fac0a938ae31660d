package tier

import (
	"math"
	"slices"

	"ringlog/engine"
	"ringlog/engine/plan"
	"ringlog/meta"
)

// localOnly returns the sealed, stable local segments that are not uploaded, and the size of the other local-only
// data. Replicas roll at different offsets, so the first segment may be a remainder, whose size is an estimate.
func localOnly(status *engine.LogStatus, remote meta.RemoteLog) (sealed catalogue, otherBytes int64) {
	from := max(remote.Start, remote.End, status.Frontiers.Start)
	for i, s := range status.Segments {
		base := max(s.BaseOffset, from)
		if base >= s.NextOffset {
			continue
		}
		bytes := int64(float64(s.Bytes) * float64(s.NextOffset-base) / float64(s.NextOffset-s.BaseOffset))
		if i == len(status.Segments)-1 || s.NextOffset > status.Frontiers.Stable {
			otherBytes += bytes
			continue
		}
		sealed = append(sealed, segment{Base: base, Next: s.NextOffset, Bytes: bytes, MaxTimestamp: s.MaxTimestamp, CreatedMillis: s.CreatedMillis, AppendedMillis: s.AppendedMillis})
	}
	return sealed, otherBytes
}

// expiryMillis is the time for retain. While expiry is paused it is 0, at which nothing is old.
func (o *Options) expiryMillis() int64 {
	if nowMillis, ok := o.ExpiryTime(); ok {
		return nowMillis
	}
	return 0
}

// retain returns the start offsets that retention asks for: of the whole log and of its local part.
func retain(config *meta.TopicConfig, status *engine.LogStatus, remote meta.RemoteLog, segments catalogue, nowMillis int64) (start, localStart int64) {
	sealed, otherBytes := localOnly(status, remote)
	rule := plan.Retain{
		NowMillis: nowMillis, HighWatermark: math.MaxInt64, Delete: true, ByRecord: config.RetentionByRecord,
		RetentionMillis: config.Tier.LocalMillis, RetentionBytes: config.Tier.LocalBytes,
	}
	lastMillis := lastAppendMillis(status)
	inBoth := segments.from(status.Frontiers.Start)
	rule.LogBytes = inBoth.bytes() + sealed.bytes() + otherBytes
	localStart = expiredBelow(rule, inBoth, lastMillis)

	segments = segments.from(remote.Start)
	rule.Delete, rule.RetentionMillis, rule.RetentionBytes = config.Delete && !config.DeleteHeld, config.Keep().RetentionMillis, config.RetentionBytes
	rule.LogBytes = segments.bytes() + sealed.bytes() + otherBytes
	if config.Tier.CopyDisabled { // these will never be uploaded
		segments = slices.Concat(segments, sealed)
	}
	start = max(remote.Start, expiredBelow(rule, segments, lastMillis))
	return start, max(start, localStart)
}

// lastAppendMillis returns a time after which no segment was appended to.
func lastAppendMillis(status *engine.LogStatus) int64 {
	if n := len(status.Segments); n > 0 {
		return status.Segments[n-1].AppendedMillis
	}
	return 0
}

// expiredBelow returns the end of the expired prefix of segments, or 0.
func expiredBelow(rule plan.Retain, segments catalogue, lastMillis int64) (end int64) {
	retained := make([]plan.Retained, len(segments))
	for i, s := range segments {
		retained[i] = plan.Retained{Bytes: s.Bytes, NextOffset: s.Next, MaxTimestamp: s.MaxTimestamp, AppendedMillis: s.AppendedMillis}
	}
	plan.CorrectFutureAppends(retained, lastMillis, rule.NowMillis)
	if count := rule.Count(retained); count > 0 {
		return segments[count-1].Next
	}
	return 0
}

// below returns a copy of the catalogue that ends at or below offset.
func (c catalogue) below(offset int64) (kept catalogue) {
	for _, s := range c {
		if s.Base >= offset {
			break
		}
		if s.Next > offset {
			s.Next, s.StateBytes = offset, 0
		}
		kept = append(kept, s)
	}
	return kept
}

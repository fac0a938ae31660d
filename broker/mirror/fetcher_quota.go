package mirror

import (
	"context"
	"time"

	"ringlog/internal/base/pacing"
)

// endsInterval is how often a fetcher lists the source's ends while a quota withholds its fetches.
const endsInterval = 2 * time.Second

// withheldMax bounds the attempts of a comparison to get a batch. Kafka never sends one that exceeds a quota's window.
const withheldMax = 32

// fetchSize is how many bytes to request under a quota of the source. Kafka withholds a whole response that does not
// fit into what is left of the quota's window, so large fetches leave up to half of each window unused.
type fetchSize int64

// after returns the size that follows a response. It grows to about an eighth of what a window allows.
func (s fetchSize) after(bytes int, throttled bool) fetchSize {
	if throttled && bytes == 0 {
		return max(s/4, fetchBytesMin)
	}
	return min(s+fetchSize(bytes/8), fetchBytesMax)
}

// awaitQuota waits for as long as the source has asked. Meanwhile it lists the source's ends, which no fetch quota
// limits, so that the lag stays known and an outage is noticed.
func (f *fetcher) awaitQuota(ctx context.Context, src *source, claims []*claim, until time.Time) {
	for ctx.Err() == nil {
		stale := map[partitionName]int32{}
		f.mu.Lock()
		for _, c := range claims {
			if c.throttledAt = time.Now(); c.throttledAt.Sub(c.progress.contactAt) >= endsInterval {
				stale[c.name] = c.leaderEpoch
			}
		}
		f.mu.Unlock()
		if len(stale) > 0 && !f.refreshEnds(ctx, src, claims, stale) || !time.Now().Before(until) {
			return
		}
		pacing.Sleep(ctx, min(time.Until(until), endsInterval))
	}
}

// refreshEnds reports whether the source has responded for all of the stale partitions.
func (f *fetcher) refreshEnds(ctx context.Context, src *source, claims []*claim, stale map[partitionName]int32) (ok bool) {
	now := time.Now()
	ends, err := listOffsets(ctx, src.Broker(int(f.node)), stale, latest, readUncommitted)
	if err != nil {
		f.drop(ctx, err, claims...)
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	ok = true
	for _, c := range claims {
		if _, asked := stale[c.name]; !asked {
			continue
		}
		if end := ends.get(c.name); end.err != nil {
			f.failLocked(ctx, c.partition, end.err)
			ok = false
		} else {
			c.progress.observe(now, c.progress.sourceStart, end.offset, c.log.Frontiers().HighWatermark, 0)
		}
	}
	return ok
}

package tier

import (
	"context"
	"io"
	"strconv"
	"testing"

	"ringlog/broker/tier/objstore"
	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

func TestDownloadsAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.TierDownloads, 1)
	var c cache[int]
	c.init(t.Context(), 1<<20, func(error) {})
	for i := range int64(loadsMax + 1) {
		_, _ = c.get(cacheKey{position: i}, 1, func(ctx context.Context) (int, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		})
	}
	if len(c.entries) != loadsMax {
		t.Errorf("%d downloads started", len(c.entries))
	}
}

func TestOpenResponsesAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.TierStreams, 1)
	var store struct {
		objstore.Store
		objstore.Streamer
	}
	s := streams{next: map[cacheKey]chan io.ReadCloser{}}
	for i := range streamsMax + 1 {
		s.enqueue(store, strconv.Itoa(i), block{Bytes: 1}, 2)
	}
	if s.enqueue(store, "not a scan", block{Bytes: 1}, 0); len(s.next) != streamsMax {
		t.Errorf("%d responses are open", len(s.next))
	}
}

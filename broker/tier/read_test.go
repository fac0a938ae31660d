package tier

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/record"
)

// streamingStore counts its responses, which break after limit bytes.
type streamingStore struct {
	objstore.Store
	limit          int64
	opened, closed atomic.Int32
}

func (s *streamingStore) Close() error { s.closed.Add(1); return nil }

func (s *streamingStore) Stream(ctx context.Context, key string, from, to int64) (io.ReadCloser, error) {
	data := make([]byte, min(to-from, s.limit))
	s.opened.Add(1)
	return struct {
		io.Reader
		io.Closer
	}{bytes.NewReader(data), s}, s.ReadAt(ctx, key, data, from)
}

// uploadBlocks uploads one segment whose batches are a block each. The rig's cache holds one of them.
func (r *rig) uploadBlocks(sizes ...int) {
	for i, size := range sizes {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: int64(i), LeaderEpoch: r.round().leaderEpoch()})
		b.Append(1, nil, bytes.Repeat([]byte{byte(i)}, size))
		r.local = append(r.local, must(b.Build()))
	}
	r.perSegment = int64(len(sizes))
	r.check(r.round().run(r.t.Context()))
}

func (r *rig) readBlock(offset int64) Chunk {
	chunk := must(await(r.t.Context(), r.Tier, func() (Chunk, error) { return r.Tier.Read(r.remote(), offset, blockBytes, 0) }))
	if !bytes.Equal(chunk.Batches, r.local[offset]) {
		r.t.Fatalf("wrong bytes at offset %d", offset)
	}
	return chunk
}

func TestScanSharesOneResponseAndReplacesBrokenOnes(t *testing.T) {
	for limit, want := range map[int64]int32{1 << 30: 1, 1_500_000: 2, 1000: 4} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			store := &streamingStore{Store: r.options.Store, limit: limit}
			r.options.Store = store
			r.uploadBlocks(600_000, 600_000, 600_000, 600_000, 600_000)
			for offset := range int64(4) {
				chunk := r.readBlock(offset)
				chunk.Release()
			}
			<-time.After(2 * streamIdleMax)
			if opened, closed := store.opened.Load(), store.closed.Load(); opened != want || closed != want {
				t.Errorf("limit %d: %d responses opened and %d closed, want %d", limit, opened, closed, want)
			}
		})
	}
}

func TestHeldChunksCountTowardsTheCacheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.uploadBlocks(600_000, 600_000, 3<<20)
		first := r.readBlock(0)
		for range 2 {
			if _, err := r.Tier.Read(r.remote(), 1, blockBytes, 0); err != ErrPending {
				t.Fatalf("a read without free memory returned %v", err)
			}
			<-time.After(time.Second)
		}
		first.Release()
		for offset := int64(1); offset < 3; offset++ {
			chunk := r.readBlock(offset)
			chunk.Release()
		}
		if first.Retain() || !bytes.Equal(must(r.Reload(t.Context(), first)).Batches, r.local[0]) {
			t.Error("an evicted chunk must be reloaded with the same bytes")
		}
	})
}

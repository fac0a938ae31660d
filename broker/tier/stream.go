package tier

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/internal/base/limits"
)

// A GET is replaced after a minute. One fetch returns up to eight blocks, each 1 MiB or one larger batch. If a waiting
// response must download its records again, the rest of it waits too, and the connection closes if the download fails
// or takes over ten seconds.

const (
	// streamsMax bounds the open responses. Further scans send one request per block.
	streamsMax = 32
	// streamIdleMax is how long a response stays open without a reader.
	streamIdleMax = 5 * time.Second
)

// streams lets consecutive reads of an object share one GET, so that a scan costs the store no more than a download.
// Each read passes the open response on to the next; TCP flow control holds the store back in between.
type streams struct {
	mu sync.Mutex
	// next has a channel for each position at which a stream continues. It delivers the response, or nil after an error.
	next map[cacheKey]chan io.ReadCloser
}

// blockRead is one block's place in a stream. Its owner calls awaitTurn, optionally fill, and finish.
type blockRead struct {
	streams  *streams
	store    objstore.Store
	at, next cacheKey
	end      int64 // of the range to request
	in, out  chan io.ReadCloser
	body     io.ReadCloser
	filled   bool
}

// enqueue reserves the read of a block. scanEnd is the position up to which further reads are expected, or 0.
func (s *streams) enqueue(store objstore.Store, key string, b block, scanEnd int64) *blockRead {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &blockRead{streams: s, store: store, at: cacheKey{key, b.Position}, next: cacheKey{key, b.Position + int64(b.Bytes)}, end: scanEnd}
	r.in = s.next[r.at]
	delete(s.next, r.at)
	_, canStream := store.(objstore.Streamer)
	wantsStream := canStream && r.next.position < scanEnd && s.next[r.next] == nil
	if wantsStream && !limits.TierStreams.CountIf(len(s.next) >= streamsMax) {
		r.out = make(chan io.ReadCloser, 1)
		s.next[r.next] = r.out
	}
	return r
}

func (r *blockRead) awaitTurn() {
	if r.in != nil {
		r.body = <-r.in
	}
}

// fill reads the block. It replaces an inherited response that has failed or timed out.
func (r *blockRead) fill(ctx context.Context, dst []byte) (err error) {
	if r.body != nil && r.read(dst) == nil {
		return nil
	}
	if r.close(); r.out == nil {
		return r.store.ReadAt(ctx, r.at.object, dst, r.at.position)
	}
	if r.body, err = r.store.(objstore.Streamer).Stream(ctx, r.at.object, r.at.position, r.end); err != nil {
		return err
	}
	if err := r.read(dst); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return r.store.ReadAt(ctx, r.at.object, dst, r.at.position) // tells a truncated object from a broken connection
}

func (r *blockRead) read(dst []byte) error {
	_, err := io.ReadFull(r.body, dst)
	r.filled = err == nil
	return err
}

func (r *blockRead) close() {
	if r.body != nil {
		r.body.Close()
		r.body = nil
	}
}

func (r *blockRead) finish() {
	if !r.filled || r.out == nil {
		r.close()
	}
	if r.out != nil {
		r.out <- r.body
		time.AfterFunc(streamIdleMax, r.expire)
	}
}

// expire closes the response unless another read has claimed it.
func (r *blockRead) expire() {
	s := r.streams
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next[r.next] == r.out {
		delete(s.next, r.next)
		r.close()
	}
}

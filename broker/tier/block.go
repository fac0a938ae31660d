package tier

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/bits"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
)

// memoryPoll is how often a download retries while responses and other downloads hold all memory.
const memoryPoll = 5 * time.Millisecond

// cachedBlock is a verified block. The cache owns the reference; readers take theirs from weak.
type cachedBlock struct {
	memory *buffer.Buffer
	weak   buffer.Weak
}

// block returns a reference to a block's memory, or ErrPending. For scanEnd, see streams.enqueue.
func (t *Tier) block(key string, b block, scanEnd int64) (*buffer.Buffer, error) {
	for {
		cached, err := t.requestBlock(key, b, scanEnd)
		if err != nil {
			return nil, err
		}
		if memory := cached.weak.Retain(); memory != nil {
			return memory, nil
		}
	}
}

func (t *Tier) awaitBlock(ctx context.Context, key string, b block) (*buffer.Buffer, error) {
	return await(ctx, t, func() (*buffer.Buffer, error) { return t.block(key, b, 0) })
}

// memoryBytes is the block's size as the pool rounds it.
func (b block) memoryBytes() int64 { return max(int64(1)<<bits.Len32(b.Bytes-1), 4096) }

func (t *Tier) requestBlock(key string, b block, scanEnd int64) (cachedBlock, error) {
	return t.blocks.getOrdered(cacheKey{key, b.Position}, b.memoryBytes(), func() loader[cachedBlock] {
		read := t.streams.enqueue(t.options.Store, key, b, scanEnd)
		return func(ctx context.Context) (cachedBlock, error) { return t.loadBlock(ctx, read, b) }
	})
}

func (t *Tier) loadBlock(ctx context.Context, read *blockRead, b block) (cachedBlock, error) {
	read.awaitTurn() // before taking memory that an earlier block may need
	defer read.finish()
	memory, err := t.allocate(ctx, int(b.Bytes))
	if err != nil {
		return cachedBlock{}, err
	}
	if err := t.downloadBlock(ctx, read, b, memory.Bytes()[:b.Bytes]); err != nil {
		memory.Release()
		return cachedBlock{}, err
	}
	return cachedBlock{memory, memory.Weak()}, nil
}

// allocate evicts cached blocks until the pool has room.
func (t *Tier) allocate(ctx context.Context, bytes int) (*buffer.Buffer, error) {
	get := t.memory.TryGet
	if bytes > t.memory.MaxBytes() {
		get = t.memory.TryGetOversized
	}
	for ctx.Err() == nil {
		if memory := get(bytes); memory != nil {
			return memory, nil
		}
		if !t.blocks.evictOldest() {
			time.Sleep(memoryPoll)
		}
	}
	return nil, fmt.Errorf("%w: %w", engine.ErrUnreadable, ctx.Err())
}

func (t *Tier) downloadBlock(ctx context.Context, read *blockRead, b block, dst []byte) (err error) {
	defer func() { t.suspect(ctx, read.at.object, b.Base, err) }()
	if err = t.downloads.wait(ctx, len(dst)); err == nil {
		err = read.fill(ctx, dst)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", engine.ErrUnreadable, err)
	}
	if crc32.Checksum(dst, castagnoli) != b.Checksum {
		return fmt.Errorf("%w: object %s: checksum mismatch in offsets %d to %d", engine.ErrCorrupt, read.at.object, b.Base, b.Next-1)
	}
	return nil
}

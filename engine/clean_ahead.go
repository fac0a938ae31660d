package engine

import (
	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/readcache"
)

const (
	// cleanChunksMax bounds the chunks that a pass reads ahead. They fill a device of 250 MB/s with a latency of 50 ms.
	cleanChunksMax = 16
	// cleanMemoryShare is the part of the cold pool that they may take on all shards together, beyond two chunks each.
	cleanMemoryShare = 8
)

// cleanChunks returns how many chunks a pass may have.
func (s *shard) cleanChunks() int {
	share := s.options.Cold.LimitBytes() / cleanMemoryShare / s.share.engine
	return int(min(max(share/coldBytesMax, 2), cleanChunksMax))
}

// cleanAhead reads a segment in order, with several chunks under way while the pass works on the oldest.
type cleanAhead struct {
	pass     *cleanPass
	segment  *segmentFile
	chunks   deque[*cleanChunk]
	position int64 // of the next chunk to start
}

type cleanChunk struct {
	transfer
	memory   *buffer.Buffer
	position int64
	read     deviceRead // zero for a chunk from memory, whose transfer is empty
}

// next returns the bytes of the oldest chunk. They are valid until drop.
func (a *cleanAhead) next() ([]byte, error) {
	if err := a.fill(); err != nil {
		return nil, err
	}
	c := *a.chunks.front()
	if _, err := c.finishRead(); err != nil {
		return nil, unreadable(a.segment, c.position, err)
	}
	c.read.offer(a.pass.job.shard, c.memory, 0, coldBytesMax, false)
	return c.memory.Bytes()[:min(coldBytesMax, a.segment.Bytes-c.position)], nil
}

// drop releases the oldest chunk.
func (a *cleanAhead) drop() { a.chunks.pop().memory.Release() }

// fill starts chunks while there is memory. It waits for memory only if it holds none, so it cannot deadlock with readers.
func (a *cleanAhead) fill() error {
	p, s := a.pass, a.pass.job.shard
	for a.chunks.count < s.cleanChunks() && a.position < a.segment.Bytes {
		size := min(coldBytesMax, plan.RoundUp(a.segment.Bytes)-a.position)
		var memory *buffer.Buffer
		var err error
		switch {
		case a.chunks.count == 0:
			memory, err = p.awaitMemory(size)
		case a.segment.inMemory(a.position, size):
			// It needs no read-ahead.
		case !s.cleaner.throttled() && len(s.reads.cold.hungry) == 0:
			memory = s.reads.tryCold(size)
		}
		if memory == nil {
			return err
		}
		if err := a.start(memory, size); err != nil {
			memory.Release()
			return err
		}
	}
	return nil
}

func (a *cleanAhead) start(memory *buffer.Buffer, size int64) error {
	j := a.pass.job
	if err := j.prefault(memory); err != nil {
		return err
	}
	c := &cleanChunk{transfer: transfer{job: j}, memory: memory, position: a.position}
	found, err := j.readMemory(a.segment, memory.Bytes()[:size], a.position)
	if err == nil && found == readcache.Missed {
		err = a.startTransfer(c, size)
	}
	if err != nil {
		return err
	}
	a.chunks.push(c)
	a.position += size
	a.pass.readBytes += size
	j.shard.cleaner.charge(size)
	j.shard.counters.cleanReadBytes.Add(size)
	return nil
}

func (a *cleanAhead) startTransfer(c *cleanChunk, size int64) error {
	j := a.pass.job
	if err := a.pass.log.openToRead(j, a.segment); err != nil {
		return err
	}
	var after *transfer
	if n := a.chunks.count; n > 0 {
		after = &(*a.chunks.at(n - 1)).transfer
	}
	c.read = a.segment.beginDeviceRead(c.position, size)
	c.start(j, disk.Read, a.segment.file, c.memory.Bytes()[:size], c.position, after)
	return nil
}

// close releases all chunks once the device has stopped writing to their memory.
func (a *cleanAhead) close() {
	for i := range a.chunks.count {
		(*a.chunks.at(i)).cancel()
	}
	for a.chunks.count > 0 {
		_ = (*a.chunks.front()).wait() // it ends early only if the disk is closed
		a.drop()
	}
}

// awaitMemory waits for the throttle, and then for so many bytes of the cold pool. Readers come first, but not unsent
// responses, and read-ahead only for a while: they might hold all of it indefinitely.
func (p *cleanPass) awaitMemory(size int64) (*buffer.Buffer, error) {
	if err := p.awaitThrottle(); err != nil {
		return nil, err
	}
	s := p.job.shard
	q := &s.reads.cold
	for waited := false; ; waited = true {
		for len(q.hungry) == 0 {
			if b := s.reads.tryCold(size); b != nil {
				return b, nil
			}
			if !s.engine.spare.giveUp() && !(waited && q.streams.giveUp()) {
				break
			}
		}
		if err := p.sleep(cleanMemoryWait); err != nil {
			return nil, err
		}
	}
}

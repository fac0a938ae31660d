package engine

import (
	"math"
	"slices"

	"ringlog/buffer"
	"ringlog/engine/readcache"
)

// fileRange is the positions [from, to) of a segment.
type fileRange struct {
	file     *segmentFile
	from, to int64
}

// loaded says where the bytes of a load came from.
type loaded struct {
	memory readcache.Result
	device deviceRead // after a miss
}

func (l loaded) cached() bool { return l.memory != readcache.Missed }

// checked returns the index before which the checksums are known to be right.
func (l loaded) checked() int64 {
	if l.memory == readcache.Verified {
		return math.MaxInt64
	}
	return 0
}

// load reads data from position start of f. Workers that need the same bytes from the device wait in awaitLoads.
func (w *coldWorker) load(f *segmentFile, data []byte, start int64) (from loaded, err error) {
	r, j := w.readers, w.job
	if w.read == nil || !w.read.Aside || w.read.Background {
		if from.memory, err = j.readMemory(f, data, start); from.cached() || err != nil {
			return from, err
		}
	}
	if err := j.shard.files.openReadable(j, f); err != nil { // it may have been closed during a miss
		return from, err
	}
	if w.read != nil && w.read.state.cold.uncached {
		return from, j.readPieces(f.file, data, start)
	}
	from.device = f.beginDeviceRead(start, int64(len(data)))
	w.loading = fileRange{f, start, start + int64(len(data))}
	err = j.readPieces(f.file, data, start)
	w.loading = fileRange{}
	w.sharers = r.wakeAll(w.sharers)
	r.shard.counters.coldDeviceBytes.Add(int64(len(data)))
	return from, err
}

// awaitLoads waits while another worker reads the given place and offset is not cached. The number of waits is bounded,
// because reads that fail cache nothing.
func (w *coldWorker) awaitLoads(at mark, offset int64) error {
	q := &w.readers.cold
	for range coldWorkersMax {
		i := slices.IndexFunc(q.workers, func(other *coldWorker) bool {
			x := other.loading
			return x.file == at.segment && x.from <= at.position && at.position < x.to
		})
		if i < 0 || q.cache.find(at.segment.log, offset) != nil {
			break
		}
		q.workers[i].sharers = append(q.workers[i].sharers, w.job)
		if err := w.job.park(); err != nil {
			return err
		}
	}
	return nil
}

// readCached serves p from the cache, and reports false on a miss. A hit leaves p empty if the read has no room.
func (w *coldWorker) readCached(p *ReadPart, c *coldRead, s *stream, limit int) bool {
	l := p.Log
	if c.uncached || !w.job.shard.owns(l) {
		return false
	}
	if readable, _ := p.readable(); !readable {
		return false
	}
	cached := w.readers.cold.cache.find(l, p.Offset)
	if cached == nil {
		return false
	}
	x := cached.seek(p.Offset)
	size := int64(len(x.memory.Bytes()))
	if w.exceedsShare(c, size) {
		c.full = true
		return true
	}
	to, bad := x.choose(p, limit, c.empty)
	if bad != nil {
		l.invalidateCold() // the log's epochs have changed
		return false
	}
	if to > x.at {
		l.noteRead(p.Offset, nil)
		w.countTaken(&x, to-x.at)
		w.deliver(p, s, x, to, cached.next)
	}
	return true
}

// countTaken counts bytes that a part has got without a disk read of its own.
func (w *coldWorker) countTaken(x *slot, bytes int64) {
	if x.cached {
		w.hitBytes += bytes
	} else {
		w.job.shard.counters.aheadHits.Add(bytes)
	}
}

// deliver puts x up to position to into p, and leaves the rest, which ends before the offset next, to the stream.
func (w *coldWorker) deliver(p *ReadPart, s *stream, x slot, to, next int64) {
	q := &w.readers.cold.streams
	p.addCold(x.file, x.memory, x.start, x.at, to)
	w.read.state.cold.held += int64(len(x.memory.Bytes()))
	x.at, x.offset = to, lastOffset(x.memory.Bytes()[x.at:to])+1
	place := mark{segment: x.file, position: x.start + to, offset: x.offset}
	switch {
	case w.read.state.cold.uncached:
	case s == nil:
		if s = q.begin(p.Log, place); s != nil {
			s.served, s.batchBytes = true, x.batchBytes
		}
	case !s.dropped:
		q.releaseAll(s) // read ahead from the old place while this read waited
		s.place, s.ahead = place, place
		s.keep(x, next)
	}
}

// prefault touches b on another thread. Otherwise the shard would take the page faults when it submits a read into b.
func (j *job) prefault(b *buffer.Buffer) error {
	if !b.NeedsPrefault() {
		return nil
	}
	return j.offload(func() error {
		b.Prefault()
		return nil
	})
}

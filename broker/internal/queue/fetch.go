package queue

import (
	"context"
	"errors"
	"math"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group/share"
)

const (
	// shareHeldBytesMax is the memory at which a response is complete.
	shareHeldBytesMax = 8 << 20
	// shareReadsMax bounds the reads of one visit to a partition.
	shareReadsMax = 16
	// shareStartupWait is how long a fetch waits for a load or a read even if it asked for less.
	shareStartupWait = time.Second
	// shareUnreadablePause is for how long fetches pass over redeliveries that could not be read.
	shareUnreadablePause = 10 * time.Second
)

// Request asks for records to work on.
type Request struct {
	// Partitions has no duplicates.
	Partitions []SharePartition
	// RecordsMax may be exceeded to finish a batch, unless Exact is set. BytesMax does not apply to the first batch.
	RecordsMax, BytesMax int
	// BatchSize is the preferred number of records in a share.Acquired; 0 is no limit.
	BatchSize int
	Exact     bool
	// Wait is how long the fetch waits for its first record.
	Wait time.Duration
	// BlocksAcks says that the client sends no acknowledgement until the fetch returns, as in a Kafka share session.
	// The fetch then ends early if records wait for one.
	BlocksAcks bool
	// AuthorizedIndex, unless 0, is the index of the metadata before the worker was authorized. Newer metadata may list
	// another source of dead letters, so the fetch ends instead of acquiring letters that were read under it.
	AuthorizedIndex uint64
}

// Records is the result of a Request.
type Records struct {
	// Parts are the partitions that have records or an error.
	Parts []Part
	Bytes int
	// Reauthorize says that the fetch ended because of Request.AuthorizedIndex.
	Reauthorize bool

	heldBytes int64
	chunks    []*shareChunk
	// session is set until HandOver.
	session *Session
}

// Part is what a Request has acquired in one partition.
type Part struct {
	SharePartition
	// Batches are whole batches in order, valid until Records.Release. Only the offsets in Acquired are locked.
	Batches  [][]byte
	Bytes    int
	Acquired []share.Acquired
	Err      error
}

// HeldBytes returns the memory that the batches occupy until Release.
func (r *Records) HeldBytes() int64 { return r.heldBytes }

// Release gives back the memory of the batches. Every Records must be released.
func (r *Records) Release() {
	r.HandOver()
	for _, c := range r.chunks {
		c.release()
	}
	r.chunks = nil
}

// shareFetch is a Request in progress.
type shareFetch struct {
	session  *Session
	service  *Service
	request  share.Request
	bytesMax int
	result   Records
	full     bool
	woken    chan struct{}
	visits   []shareVisit

	authorizedIndex uint64
	// firstPart saves an allocation for result.Parts.
	firstPart [1]Part

	// The last pass found these logs read to their ends, a load or barrier in progress, and a read to repeat.
	watched         []engine.ReadPart
	starting, again bool
	// awaitsAck says that it found records which wait for an acknowledgement of this session.
	awaitsAck bool
}

// shareVisit is the state of a fetch in one partition.
type shareVisit struct {
	id   SharePartition
	seat *shareSeat
	// queued says that the fetch is in seat.partition.fetches.
	queued bool
}

func (f *shareFetch) leave(v *shareVisit) {
	if v.queued {
		v.queued = false
		v.seat.partition.leave(f)
	}
}

// leaveOthers keeps the workers of other partitions from waiting for a download in p. REQUIRES: no partition is locked.
func (f *shareFetch) leaveOthers(p *sharePartition) {
	for i := range f.visits {
		if v := &f.visits[i]; v.queued && v.seat.partition != p {
			f.leave(v)
			f.again = true
		}
	}
}

// Fetch acquires records. It returns as soon as a partition has records or an error, or when q.Wait or ctx ends.
func (s *Session) Fetch(ctx context.Context, q Request) *Records {
	f := &shareFetch{session: s, service: s.group.shares, bytesMax: min(q.BytesMax, s.group.shares.Options.FetchBytesMax), woken: make(chan struct{}, 1),
		request: share.Request{Holder: s.holder, Records: int64(min(q.RecordsMax, math.MaxInt32)), Exact: q.Exact, BatchSize: int64(q.BatchSize)}, authorizedIndex: q.AuthorizedIndex}
	if f.result.Parts = f.firstPart[:0]; q.RecordsMax <= 0 {
		return &f.result
	}
	s.openFetch(&f.result)
	s.mu.Lock()
	s.turn++
	turn := s.turn
	// This delays an acknowledgement by at most a quarter of its job's duration, with a logarithmic number of fetches.
	ackWait := max(time.Since(s.delivered)/4, time.Millisecond)
	s.mu.Unlock()
	visits := make([]shareVisit, len(q.Partitions))
	for i := range visits {
		visits[i].id = q.Partitions[(turn+i)%len(visits)]
	}
	f.visits = visits
	defer func() {
		for i := range visits {
			f.leave(&visits[i])
		}
	}()
	for began := time.Now(); ctx.Err() == nil && !s.isClosed(); {
		f.watched, f.starting, f.again, f.awaitsAck = nil, false, false, false
		for i := 0; i < len(visits) && !f.full && f.request.Records > 0; i++ {
			f.visit(ctx, &visits[i])
		}
		wait := q.Wait
		if f.starting || f.again {
			wait = max(wait, shareStartupWait)
		} else if f.awaitsAck && q.BlocksAcks {
			wait = min(wait, ackWait)
		}
		if wait -= time.Since(began); len(f.result.Parts) > 0 || f.result.Reauthorize || wait <= 0 {
			break
		}
		f.wait(ctx, wait)
	}
	if f.request.Taken() > 0 {
		s.mu.Lock()
		s.delivered = time.Now()
		s.mu.Unlock()
	}
	return &f.result
}

// wait returns when another pass may find records.
func (f *shareFetch) wait(ctx context.Context, wait time.Duration) {
	var appended chan struct{}
	if f.again {
		wait = min(wait, node.EmptyAnswerPause)
	} else if len(f.watched) > 0 {
		done := make(chan struct{})
		read := &engine.Read{Parts: f.watched, BytesMax: 1, BytesMin: 1, Wait: wait, Aside: true, Done: func(*engine.Read) { close(done) }}
		f.service.Engine.Read(read)
		defer f.endWatch(read, done)
		appended = done
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-appended:
	case <-f.woken:
	case <-timer.C:
	case <-f.session.closed:
	case <-ctx.Done():
	}
}

func (f *shareFetch) endWatch(read *engine.Read, done <-chan struct{}) {
	if !node.IsClosed(done) {
		f.service.Engine.Cancel(read)
		<-done
	}
	failed := false
	for i := range read.Parts {
		failed = failed || read.Parts[i].Err != nil
	}
	if read.Release(); failed {
		time.Sleep(node.EmptyAnswerPause) // the next watch would fail at once, too
	}
}

func (f *shareFetch) visit(ctx context.Context, v *shareVisit) {
	part := Part{SharePartition: v.id}
	if v.seat == nil {
		v.seat, part.Err = f.session.seat(v.id)
	}
	if part.Err == nil {
		part.Err = f.acquire(ctx, v, &part)
	}
	switch {
	case len(part.Acquired) > 0:
		part.Err = nil // the next fetch meets it again
		f.leave(v)
	case part.Err == errShareReload:
		f.leave(v)
		v.seat, f.again = nil, true
		return
	case part.Err == nil:
		return
	}
	f.result.Parts = append(f.result.Parts, part)
}

// acquire fills part if the fetch is first in the partition's queue.
func (f *shareFetch) acquire(ctx context.Context, v *shareVisit, part *Part) error {
	p := v.seat.partition
	ready := p.lock()
	defer p.unlock()
	if p.ctx.Err() != nil {
		return context.Cause(p.ctx)
	}
	if p.idleChecks = 0; !v.queued {
		p.fetches, v.queued = append(p.fetches, f), true
	}
	if ready && v.seat.barrier == 0 {
		v.seat.barrier = p.state.Touch()
	}
	if !ready || !p.state.Committed(v.seat.barrier) {
		f.starting = true
		return nil
	}
	topic, log, err := f.service.ledPartition(p.id, p.leaderEpoch)
	if errors.Is(err, node.ErrFencedLeaderEpoch) {
		return errShareReload
	}
	if err != nil {
		return err
	}
	if p.first() == f {
		err = f.scan(ctx, p, topic, log, part)
		next, _ := p.state.Position()
		p.cache.shrink(p.group.shares, next)
	}
	f.awaitsAck = f.awaitsAck || f.request.Taken() == 0 && p.state.AwaitsAck(f.session.holder, log.Frontiers().HighWatermark)
	return err
}

// scan goes through the batches that the state asks for, in offset order. REQUIRES: p is locked and ready. It is
// unlocked during reads.
func (f *shareFetch) scan(ctx context.Context, p *sharePartition, topic *node.Topic, log *engine.Log, part *Part) error {
	out := shareAppender{fetch: f, part: part, lastBase: -1}
	var ends engine.Frontiers
	var end int64
	refresh := func() {
		if ends = log.Frontiers(); p.config.ReadCommitted {
			end = ends.Stable
		} else {
			end = ends.HighWatermark
		}
		p.state.Trim(f.service.tiers.PossibleLogStart(topic, p.id.Partition, ends.Start))
	}
	refresh()
	guarded := f.service.GuardsCopies(topic)
	for from, reads := p.scanStart(), 0; !f.session.isClosed() && ctx.Err() == nil; {
		offset, ok := p.state.Want(from, end)
		if !ok {
			f.watch(p, log, end)
			return nil
		}
		c, i := p.cache.find(offset)
		if guarded && c != nil {
			if c.sourcesIndex == 0 {
				p.cache.drop(p.group.shares)
				continue
			}
			if f.result.Reauthorize || f.authorizedIndex != 0 && c.sourcesIndex > f.authorizedIndex {
				f.result.Reauthorize = true
				return nil
			}
		}
		if c == nil {
			// Locks must not wait for a download, or be lost to a source that the read records.
			if reads++; reads > shareReadsMax || (offset < ends.Start || guarded) && f.request.Taken() > 0 {
				f.again = true
				return nil
			}
			if ok, err := f.fill(ctx, p, topic, offset, offset < ends.Start); !ok {
				failed := err != nil || offset < ends.Start // a download that takes too long has no error
				if next, _ := p.state.Position(); failed && ctx.Err() == nil && offset < next {
					p.skipTo, p.skipUntil = min(max(p.state.RunEnd(offset), ends.Start), next), time.Now().Add(shareUnreadablePause)
				}
				f.again = true
				return err
			}
			refresh()
			continue
		}
		if !out.fits(c, i) {
			f.full = true
			return nil
		}
		taken := f.request.Taken()
		if part.Acquired, ok = p.state.Acquire(offset, &c.batches[i], &f.request, part.Acquired); f.request.Taken() > taken {
			out.add(c, i)
		}
		if from = c.batches[i].Last + 1; !ok {
			return nil
		}
	}
	return nil
}

// scanStart returns the lowest offset that fetches look at. REQUIRES: p is locked.
func (p *sharePartition) scanStart() int64 {
	if p.skipTo > 0 && time.Now().After(p.skipUntil) {
		p.skipTo = 0
	}
	return p.skipTo
}

// watch notes a log whose growth would give the fetch something to do. REQUIRES: p is locked and ready.
func (f *shareFetch) watch(p *sharePartition, log *engine.Log, end int64) {
	if f.request.Taken() > 0 {
		return
	}
	offset, ok := p.state.Want(p.scanStart(), math.MaxInt64)
	if ok && offset < end {
		f.again = true // it became available behind the scan
	} else if ok {
		part := engine.ReadPart{Log: log, Offset: end, BytesMax: 1, Bound: engine.BoundCommitted}
		if p.config.ReadCommitted {
			part.Bound = engine.BoundStable
		}
		f.watched = append(f.watched, part)
	}
}

// fill reads a chunk into the cache. If it returns true, p is still ready. REQUIRES: p is locked and ready.
func (f *shareFetch) fill(ctx context.Context, p *sharePartition, topic *node.Topic, offset int64, remote bool) (bool, error) {
	s, slot, bytes := p.group.shares, cacheAhead, shareReadBytes
	if next, _ := p.state.Position(); offset < next {
		slot = cacheRetry
	} else {
		p.cache.put(s, cacheAhead, nil)
	}
	if slot == cacheRetry {
		bytes = shareSmallReadBytes
	} else if s.cachedBytes.Load()+shareReadBytes > shareCachedBytesMax { // what this fetch leaves would be read again
		bytes = min(p.sizes.readBytes(f.request.Records), max(f.bytesMax, 1))
	}
	config := p.config
	if p.unlock(); remote {
		f.leaveOthers(p)
	}
	c, err := p.service.readChunk(ctx, topic, p.id.Partition, offset, bytes, config)
	if ready := p.lock(); c != nil && (!ready || p.config != config) {
		c.release()
		return false, nil
	}
	if c != nil {
		p.cache.put(s, slot, c)
		p.sizes = c.sizes()
	}
	if errors.Is(err, engine.ErrOffsetOutOfRange) { // retention has overtaken the read
		err = nil
	}
	return c != nil, err
}

// shareAppender adds batches to a part.
type shareAppender struct {
	fetch *shareFetch
	part  *Part
	// The last slice of the part is chunk.data[begin:end], and its last batch begins at offset lastBase.
	chunk      *shareChunk
	begin, end int32
	lastBase   int64
}

func (a *shareAppender) fits(c *shareChunk, i int) bool {
	r := &a.fetch.result
	return r.Bytes == 0 || r.Bytes+int(c.bounds[i+1]-c.bounds[i]) <= a.fetch.bytesMax && (c == a.chunk || r.heldBytes < shareHeldBytesMax)
}

func (a *shareAppender) add(c *shareChunk, i int) {
	if c.batches[i].First == a.lastBase {
		return // two chunks describe parts of this batch
	}
	r, part, begin, end := &a.fetch.result, a.part, c.bounds[i], c.bounds[i+1]
	if c != a.chunk {
		c.refs.Add(1)
		r.chunks, r.heldBytes = append(r.chunks, c), r.heldBytes+c.heldBytes()
	}
	if c != a.chunk || begin != a.end {
		part.Batches, a.begin = append(part.Batches, nil), begin
	}
	a.chunk, a.end, a.lastBase = c, end, c.batches[i].First
	part.Batches[len(part.Batches)-1] = c.data[a.begin:end:end]
	part.Bytes += int(end - begin)
	r.Bytes += int(end - begin)
}

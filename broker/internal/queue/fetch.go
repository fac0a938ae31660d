package queue

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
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
	// Excerpts allows batches that lack records which are not locked, and that have lost their compression.
	Excerpts bool
	// Wait is how long the fetch waits for its first record. A fetch that does not wait passes those that do.
	Wait time.Duration
	// Watch makes the fetch lock nothing, and end with Records.Offered when it could.
	Watch bool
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
	// Offered says that a watch has found records. The session's next fetch takes them, or leaves them to others.
	Offered bool

	heldBytes int64
	chunks    []*shareChunk
	// session is set until HandOver.
	session *Session
}

// Part is what a Request has acquired in one partition.
type Part struct {
	SharePartition
	// Batches are valid batches in order, valid until Records.Release. Only the offsets in Acquired are locked.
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
	// watches is Request.Watch, and passes says that the fetch does not wait for its turn.
	watches, passes bool
	// excerpts is Request.Excerpts.
	excerpts       bool
	wantedExcerpts []wantedExcerpt
	// offeredBy is the partition that has ended the watch.
	offeredBy atomic.Pointer[sharePartition]

	authorizedIndex uint64
	// firstPart saves an allocation for result.Parts.
	firstPart [1]Part

	// The last pass found a load or barrier in progress, and a read to repeat.
	starting, again bool
	// awaitsAck says that it found records which wait for an acknowledgement of this session.
	awaitsAck bool
}

// shareVisit is the state of a fetch in one partition.
type shareVisit struct {
	fetch *shareFetch
	id    SharePartition
	seat  *shareSeat
	// joined says that the visit may be in a line, and resting that the partition will set due when it has news.
	joined, resting bool
	due             atomic.Bool

	// These are guarded by seat.partition.mu.
	line           *line
	previous, next *shareVisit
	// hasTurn says that the partition relies on this visit to take its records.
	hasTurn bool
}

func (v *shareVisit) leave() {
	if !v.joined {
		return
	}
	v.joined, v.resting = false, false
	p := v.seat.partition
	p.mu.Lock()
	defer p.unlock()
	p.leave(v)
}

// leaveOthers keeps the workers of other partitions from waiting for a download in p. REQUIRES: no partition is locked.
func (f *shareFetch) leaveOthers(p *sharePartition) {
	for i := range f.visits {
		if v := &f.visits[i]; v.joined && v.seat.partition != p {
			v.leave()
			f.again = true
		}
	}
}

// Fetch acquires records. It returns as soon as a partition has records or an error, or when q.Wait or ctx ends.
func (s *Session) Fetch(ctx context.Context, q Request) *Records {
	f := &shareFetch{session: s, service: s.group.shares, bytesMax: min(q.BytesMax, s.group.shares.Options.FetchBytesMax), woken: make(chan struct{}, 1),
		request: share.Request{Holder: s.holder, Records: int64(min(q.RecordsMax, math.MaxInt32)), Exact: q.Exact, BatchSize: int64(q.BatchSize)},
		watches: q.Watch, excerpts: q.Excerpts, passes: q.Wait <= 0, authorizedIndex: q.AuthorizedIndex}
	if f.result.Parts = f.firstPart[:0]; q.RecordsMax <= 0 {
		return &f.result
	}
	s.openFetch(&f.result)
	if f.passes && !f.watches {
		defer s.DeclineOffer() // once the records are taken, so that they wake nobody
	} else {
		s.DeclineOffer()
	}
	s.mu.Lock()
	turn := s.turn
	// This delays an acknowledgement by at most a quarter of its job's duration, with a logarithmic number of fetches.
	ackWait := max(time.Since(s.delivered)/4, time.Millisecond)
	s.mu.Unlock()
	f.visits = make([]shareVisit, len(q.Partitions))
	for i := range f.visits {
		f.visits[i].fetch, f.visits[i].id = f, q.Partitions[(turn+i)%len(f.visits)]
	}
	served := 0 // the number of visits up to the first that got records
	for began := time.Now(); ctx.Err() == nil && !s.isClosed(); {
		f.starting, f.again, f.awaitsAck = false, false, false
		for i := 0; i < len(f.visits) && !f.full && f.request.Records > 0 && f.offeredBy.Load() == nil; i++ {
			if v := &f.visits[i]; v.due.Swap(false) || !v.resting {
				f.visit(ctx, v)
			}
			if served == 0 && f.request.Taken() > 0 {
				served = i + 1
			}
		}
		wait := q.Wait
		if f.starting || f.again {
			wait = max(wait, shareStartupWait)
		} else if f.awaitsAck && q.BlocksAcks {
			wait = min(wait, ackWait)
		}
		if wait -= time.Since(began); len(f.result.Parts) > 0 || f.result.Reauthorize || f.offeredBy.Load() != nil || wait <= 0 {
			break
		}
		f.wait(ctx, wait)
	}
	for i := range f.visits {
		f.visits[i].leave()
	}
	f.makeExcerpts()
	if served > 0 {
		s.mu.Lock()
		s.delivered, s.turn = time.Now(), (turn+served)%len(f.visits)
		s.mu.Unlock()
	}
	if p := f.offeredBy.Load(); p != nil {
		s.offeredBy.Store(p)
		f.result.Offered = true
	}
	return &f.result
}

// wait returns when another pass may find records.
func (f *shareFetch) wait(ctx context.Context, wait time.Duration) {
	if f.again {
		wait = min(wait, node.EmptyAnswerPause)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-f.woken:
	case <-timer.C:
	case <-f.session.closed:
	case <-ctx.Done():
	}
}

func (f *shareFetch) visit(ctx context.Context, v *shareVisit) {
	part := Part{SharePartition: v.id}
	if v.resting = false; v.seat == nil {
		v.seat, part.Err = f.session.seat(v.id)
	}
	if part.Err == nil {
		part.Err = f.acquire(ctx, v, &part)
	}
	switch {
	case len(part.Acquired) > 0:
		part.Err = nil // the next fetch meets it again
	case part.Err == errShareReload:
		v.leave()
		v.seat, f.again = nil, true
		return
	case part.Err == nil:
		return
	}
	f.result.Parts = append(f.result.Parts, part)
}

// acquire fills part if it is the fetch's turn, and otherwise puts the visit in line.
func (f *shareFetch) acquire(ctx context.Context, v *shareVisit, part *Part) error {
	p := v.seat.partition
	ready := p.lock()
	defer p.unlock()
	if p.ctx.Err() != nil {
		return context.Cause(p.ctx)
	}
	p.idleChecks = 0
	if ready && v.seat.barrier == 0 {
		v.seat.barrier = p.state.Touch()
	}
	if !ready || !p.state.Committed(v.seat.barrier) {
		p.starting.join(v)
		v.joined, f.starting = true, true
		return nil
	}
	topic, log, err := f.service.ledPartition(p.id, p.leaderEpoch)
	if errors.Is(err, node.ErrFencedLeaderEpoch) {
		return errShareReload
	}
	if err != nil {
		return err
	}
	if f.watches {
		p.watches.join(v)
		v.joined, v.resting = true, true
		p.wake()
		return nil
	}
	if !f.passes {
		p.fetches.join(v)
		v.joined = true
	}
	drained := true
	if f.passes || p.first() == v {
		v.hasTurn = true
		drained, err = f.scan(ctx, p, topic, log, part)
		next, _ := p.state.Position()
		p.cache.shrink(p.group.shares, next)
	} else if v.hasTurn {
		p.wake()
	}
	if f.passes || f.request.Taken() > 0 {
		p.leave(v)
		v.joined = false
		return err
	}
	awaitsAck := p.state.AwaitsAck(f.session.holder, log.Frontiers().HighWatermark)
	v.hasTurn, v.resting, f.awaitsAck = !drained, drained && !awaitsAck, f.awaitsAck || awaitsAck
	return err
}

// scan goes through the batches that the state asks for, in offset order, and reports whether it has left nothing
// to take. REQUIRES: p is locked and ready. It is unlocked during reads.
func (f *shareFetch) scan(ctx context.Context, p *sharePartition, topic *node.Topic, log *engine.Log, part *Part) (drained bool, err error) {
	out := shareAppender{fetch: f, part: part, lastBase: -1}
	var ends engine.Frontiers
	var end int64
	refresh := func() {
		ends = log.Frontiers()
		end = p.readableEnd(ends)
		p.state.Trim(f.service.tiers.PossibleLogStart(topic, p.id.Partition, ends.Start))
	}
	refresh()
	guarded := f.service.GuardsCopies(topic)
	for from, reads := p.scanStart(), 0; !f.session.isClosed() && ctx.Err() == nil; {
		offset, ok := p.state.Want(from, end)
		if !ok {
			if f.request.Taken() == 0 && p.hasRecords(log, end) { // they became available behind the scan
				f.again = true
				return false, nil
			}
			return true, nil
		}
		c, i := p.cache.find(offset)
		if guarded && c != nil {
			if c.sourcesIndex == 0 {
				p.cache.drop(p.group.shares)
				continue
			}
			if f.result.Reauthorize || f.authorizedIndex != 0 && c.sourcesIndex > f.authorizedIndex {
				f.result.Reauthorize = true
				return false, nil
			}
		}
		if c == nil {
			// Locks must not wait for a download, or be lost to a source that the read records.
			if reads++; reads > shareReadsMax || (offset < ends.Start || guarded) && f.request.Taken() > 0 {
				f.again = true
				return false, nil
			}
			if ok, err := f.fill(ctx, p, topic, offset, offset < ends.Start); !ok {
				failed := err != nil || offset < ends.Start // a download that takes too long has no error
				if next, _ := p.state.Position(); failed && ctx.Err() == nil && offset < next {
					p.skipTo, p.skipUntil = min(max(p.state.RunEnd(offset), ends.Start), next), time.Now().Add(shareUnreadablePause)
				}
				f.again = true
				return false, err
			}
			refresh()
			continue
		}
		if !out.fits(c, i) {
			f.full = true
			return false, nil
		}
		taken := f.request.Taken()
		if part.Acquired, ok = p.state.Acquire(offset, &c.batches[i], &f.request, part.Acquired); f.request.Taken() > taken {
			out.add(c, i, f.request.Taken()-taken)
		}
		if from = c.batches[i].Last + 1; !ok {
			return false, nil
		}
	}
	return false, nil
}

// scanStart returns the lowest offset that fetches look at. REQUIRES: p is locked.
func (p *sharePartition) scanStart() int64 {
	if p.skipTo > 0 && time.Now().After(p.skipUntil) {
		p.skipTo = 0
	}
	return p.skipTo
}

// fill reads a chunk into the cache, or waits for the fetch that does. If it returns true, p is still ready.
// REQUIRES: p is locked and ready.
func (f *shareFetch) fill(ctx context.Context, p *sharePartition, topic *node.Topic, offset int64, remote bool) (bool, error) {
	s, slot, bytes := p.group.shares, cacheAhead, shareReadBytes
	if next, _ := p.state.Position(); offset < next {
		slot = cacheRetry
	}
	if reading := p.reading[slot]; reading != nil {
		if p.unlock(); remote {
			f.leaveOthers(p)
		}
		node.Receive(ctx, reading)
		return p.lock(), nil
	}
	if slot == cacheAhead {
		p.cache.put(s, cacheAhead, nil)
	}
	if slot == cacheRetry {
		bytes = shareSmallReadBytes
	} else if s.cachedBytes.Load()+shareReadBytes > shareCachedBytesMax { // what this fetch leaves would be read again
		bytes = min(p.sizes.readBytes(f.request.Records), max(f.bytesMax, 1))
	}
	config := p.config
	p.reading[slot] = make(chan struct{})
	if p.unlock(); remote {
		f.leaveOthers(p)
	}
	c, err := p.service.readChunk(ctx, topic, p.id.Partition, offset, bytes, config)
	ready := p.lock()
	close(p.reading[slot])
	p.reading[slot] = nil
	if c != nil && (!ready || p.config != config) {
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
	// excerpt says that the last slice is to be replaced, and so takes no other batch.
	excerpt bool
}

func (a *shareAppender) fits(c *shareChunk, i int) bool {
	r := &a.fetch.result
	return r.Bytes == 0 || r.Bytes+int(c.bounds[i+1]-c.bounds[i]) <= a.fetch.bytesMax && (c == a.chunk || r.heldBytes < shareHeldBytesMax)
}

// add adds batch i, of which that many records have been locked.
func (a *shareAppender) add(c *shareChunk, i int, records int64) {
	if c.batches[i].First == a.lastBase {
		return // two chunks describe parts of this batch
	}
	r, part, begin, end := &a.fetch.result, a.part, c.bounds[i], c.bounds[i+1]
	if c != a.chunk {
		c.refs.Add(1)
		r.chunks, r.heldBytes = append(r.chunks, c), r.heldBytes+c.heldBytes()
	}
	excerpt := a.fetch.excerpts && c.worthAnExcerpt(i, records)
	if c != a.chunk || begin != a.end || excerpt || a.excerpt {
		part.Batches, a.begin = append(part.Batches, nil), begin
	}
	if excerpt {
		a.fetch.wantedExcerpts = append(a.fetch.wantedExcerpts, wantedExcerpt{len(r.Parts), len(part.Batches) - 1, c, i})
	}
	a.chunk, a.end, a.lastBase, a.excerpt = c, end, c.batches[i].First, excerpt
	part.Batches[len(part.Batches)-1] = c.data[a.begin:end:end]
	part.Bytes += int(end - begin)
	r.Bytes += int(end - begin)
}

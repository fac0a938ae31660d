package gateway

// The hub reads for all subscribers of this node. A subscriber has a seat at each of its partitions, and pulls:
//
//	seat ─▶ a cached chunk has its position? ── yes ─▶ the subscriber copies a batch out of it
//	          └─ no ─▶ it joins the flight for that position, or starts one
//
// A flight is one read on a goroutine of its own, whose records become a chunk. There are two kinds. A watch waits at
// the leader and then wakes its seats. It brings only a few records, and otherwise reports a backlog. A load brings up
// to a page of a backlog, while its subscribers wait for it. A subscriber of many partitions thus loads one at a time.
// If a load takes long, as it does without a leader, they go on with their other seats and it wakes them as a watch does.
//
// Nothing is queued for a subscriber, and no seat refers to a chunk. The cache can therefore drop any chunk at any
// time, and a subscriber that has fallen behind loads its records again.

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/meta"
)

const (
	// The cache and the subscribers' copies may each take this share of the size of request memory.
	cacheShare, copiesShare = 4, 2
	// chunkIdleMax is how long the cache keeps a chunk that nobody reads.
	chunkIdleMax = time.Second
	// feedChunksMax bounds the chunks of one feed, which are tiny if records arrive one by one.
	feedChunksMax = 256
	chunkOverhead = 512
)

// feed is a partition as one kind of subscriber sees it.
type feed struct {
	topic       meta.TopicID
	partition   int32
	uncommitted bool
	// inProcess reads are not limited by request memory.
	inProcess bool
	// leaderEpoch is the partition's at the time of a request. Chunks from before an election may have been truncated.
	leaderEpoch int32
}

// chunk is the result of a read. It has at least one record, and all its records have the same leader epoch.
type chunk struct {
	feed     feed
	from, to position
	page     extension.Page // never changed
	bytes    int
	// counters are this node's metrics of the partition, or nil. counted is what the leader has counted for the read
	// and no subscriber has taken yet.
	counters *broker.PartitionCounters
	counted  atomic.Int64

	// These are guarded by hub.mu.
	used    time.Time
	element *list.Element
}

// has reports whether the chunk continues the log that a reader has seen up to at.
func (c *chunk) has(at position) bool {
	epoch := c.to.epoch
	if at.offset == c.from.offset {
		epoch = c.from.epoch
	}
	return c.from.offset <= at.offset && at.offset < c.to.offset && (at.epoch == 0 || at.epoch == epoch)
}

// countDelivery adds to the partition's metrics what subscribers take beyond the one copy that the read accounts for.
func (c *chunk) countDelivery(bytes int) {
	if left := c.counted.Add(-int64(bytes)); left < 0 && c.counters != nil {
		c.counters.Fetches.Add(1)
		c.counters.FetchBytes.Add(min(-left, int64(bytes)))
	}
}

type flightKey struct {
	feed feed
	at   position
	load bool
}

type flight struct {
	// seats are woken at the end. They are guarded by hub.mu.
	seats map[*seat]struct{}
	// loaded is closed at the end of a load, and is nil for a watch.
	loaded chan struct{}

	err error
	// resume is where the flight's readers continue, and found says that records follow there.
	resume position
	found  bool
	// chunk is only set for a load. A watch must not keep one alive, because blocked subscribers refer to it.
	chunk *chunk
}

type hub struct {
	g *Gateway
	// copies bounds the batches that subscribers have copied and not yet finished with.
	copies        *admission.Memory
	cacheBytesMax int

	mu         sync.Mutex
	flights    map[flightKey]*flight
	chunks     map[feed][]*chunk // sorted by their end
	byUse      list.List         // of *chunk, least recently used first
	cacheBytes int
	sweeping   bool
}

func (h *hub) init(g *Gateway) {
	var limit int64
	if g.Memory != nil {
		limit = g.Memory.Usage().LimitBytes
	}
	h.g, h.copies, h.cacheBytesMax = g, admission.NewServingBothEnds(limit/copiesShare), int(limit/cacheShare)
	h.flights, h.chunks = map[flightKey]*flight{}, map[feed][]*chunk{}
}

// cached returns the chunk that has a position, or nil.
func (h *hub) cached(f feed, at position) *chunk {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cachedLocked(f, at)
}

func (h *hub) cachedLocked(f feed, at position) *chunk {
	chunks := h.chunks[f]
	for _, c := range chunks[firstEndingAfter(chunks, at.offset):] {
		if c.has(at) {
			c.used = time.Now()
			h.byUse.MoveToBack(c.element)
			return c
		}
	}
	return nil
}

func firstEndingAfter(chunks []*chunk, offset int64) int {
	i, _ := slices.BinarySearchFunc(chunks, offset, func(c *chunk, offset int64) int { return cmp.Or(cmp.Compare(c.to.offset, offset), -1) })
	return i
}

// request returns the chunk at a seat, or a load to wait for. If it returns neither, a watch will wake the seat.
func (h *hub) request(s *seat) (c *chunk, load *flight) {
	if topic, exists := h.g.Broker.Image().TopicByID(s.feed.topic); exists && int(s.feed.partition) < len(topic.Partitions) {
		s.feed.leaderEpoch = topic.Partitions[s.feed.partition].LeaderEpoch
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.cachedLocked(s.feed, s.at); c != nil {
		return c, nil
	}
	loadKey, watchKey := flightKey{s.feed, s.at, true}, flightKey{s.feed, s.at, false}
	if load := h.flights[loadKey]; load != nil {
		return nil, load
	}
	watch := h.flights[watchKey]
	if watch == nil && s.backlog {
		load = &flight{seats: map[*seat]struct{}{}, loaded: make(chan struct{})}
		h.flights[loadKey] = load
		go h.fly(loadKey, load, s.loadBytes)
		return nil, load
	}
	if watch == nil {
		watch = &flight{seats: map[*seat]struct{}{}}
		h.flights[watchKey] = watch
		go h.fly(watchKey, watch, pageBytesMax)
	}
	watch.seats[s], s.watch = struct{}{}, watch
	return nil, nil
}

// wakeAfter makes a load wake a seat, as a watch does. It reports false if the load has ended.
func (h *hub) wakeAfter(load *flight, s *seat) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if load.seats == nil {
		return false
	}
	load.seats[s], s.watch = struct{}{}, load
	return true
}

// fly does the read of a flight. A watch that has lost its seats goes on, because the next Await may want it.
func (h *hub) fly(key flightKey, f *flight, bytesMax int) {
	page, err := h.read(key, bytesMax)
	f.resume = position{page.Next, page.Lineage.Epoch}
	var c *chunk
	switch {
	case errors.Is(err, errBacklog):
		f.found = true
	case err != nil:
		f.err = err
	case len(page.Records) > 0:
		c = h.newChunk(key, page)
		f.resume, f.found = c.from, true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.flights, key)
	if c != nil {
		h.addLocked(c)
	}
	if key.load {
		f.chunk = c
		close(f.loaded)
	}
	for s := range f.seats {
		if key.load { // a seat must not keep the chunk alive
			s.watch = &flight{err: f.err, resume: f.resume, found: f.found}
		}
		s.reader.readyLocked(s)
	}
	f.seats = nil
}

// sharedRead stands for the connection of a flight, which never holds request memory on behalf of a client.
type sharedRead struct{}

func (sharedRead) Close(error) {}

// read is not authorized. Each subscriber is checked when it takes records.
func (h *hub) read(key flightKey, bytesMax int) (page extension.Page, err error) {
	s := &session{g: h.g}
	if !key.feed.inProcess {
		s.conn = sharedRead{}
	}
	request := key.feed.fetchRequest(key.at)
	request.BytesMax, request.Probe = bytesMax, !key.load || s.conn != nil
	if !key.load && key.at.offset != extension.Latest { // a later seat must not get an earlier Latest
		request.Wait = fetchWaitMax
	}
	var holding admission.Holding
	defer h.g.Memory.Give(&holding)
	err = h.g.run(h.g.closing, request.Wait+operationTimeout, func(ctx context.Context) error {
		ctx, cancel := h.g.untilDrained(ctx)
		defer cancel()
		topic, err := h.g.topicByID(ctx, key.feed.topic)
		if err != nil {
			return err
		}
		if err := checkPartition(topic, key.feed.partition); err != nil { // a recreated topic may have fewer
			return err
		}
		limits := pageLimits{bytesMax: pageBytesMax, oneEpoch: true, probeOnly: !key.load}
		page, err = s.readPage(ctx, topic, request, limits, &holding, func(int) error { return nil })
		return err
	})
	return page, err
}

func (f feed) fetchRequest(at position) fetchRequest {
	request := fetchRequest{Topic: f.topic, Partition: f.partition, Offset: at.offset, Epoch: at.epoch, Uncommitted: f.uncommitted}
	if at.offset == afterOutage {
		request.Epoch, request.OutageEpoch = 0, at.epoch-1
	}
	return request
}

// topicByID returns a topic that an image has shown, and fails with ErrNotFound if it has been deleted since.
func (g *Gateway) topicByID(ctx context.Context, id meta.TopicID) (topic *broker.Topic, err error) {
	err = g.retry(ctx, func() (err error) {
		if _, exists := g.Broker.Image().TopicByID(id); !exists {
			return fail(extension.ErrNotFound, "the topic was deleted")
		}
		topic, err = g.Broker.TopicByID(id)
		return err
	})
	return topic, err
}

func (h *hub) newChunk(key flightKey, page extension.Page) *chunk {
	c := &chunk{feed: key.feed, from: key.at, to: position{page.Next, page.Lineage.Epoch}, page: page, bytes: chunkOverhead}
	if c.from.offset < 0 {
		c.from = position{offset: page.Records[0].Offset}
	}
	// The records lie in the fetched batches, which may be far larger. A copy takes only what the cache counts.
	size := sizeOf(page.Records)
	c.page.Records = appendCopies(make([]extension.Record, 0, len(page.Records)), page.Records, new(make([]byte, 0, size.payload)))
	c.bytes += size.heap()
	c.counted.Store(int64(size.wireBytes()))
	if topic, err := h.g.Broker.TopicByID(key.feed.topic); err == nil {
		c.counters = topic.Counters(key.feed.partition)
	}
	return c
}

func (h *hub) addLocked(c *chunk) {
	if chunks := h.chunks[c.feed]; len(chunks) >= feedChunksMax {
		h.dropLocked(slices.MinFunc(chunks, func(a, b *chunk) int { return a.used.Compare(b.used) }))
	}
	for h.byUse.Len() > 0 && h.cacheBytes+c.bytes > h.cacheBytesMax {
		h.dropLocked(h.byUse.Front().Value.(*chunk))
	}
	chunks := h.chunks[c.feed]
	h.chunks[c.feed] = slices.Insert(chunks, firstEndingAfter(chunks, c.to.offset), c)
	c.used, c.element = time.Now(), h.byUse.PushBack(c)
	h.cacheBytes += c.bytes
	if !h.sweeping {
		h.sweeping = true
		time.AfterFunc(chunkIdleMax, h.sweep)
	}
}

func (h *hub) dropLocked(c *chunk) {
	h.byUse.Remove(c.element)
	h.cacheBytes -= c.bytes
	h.chunks[c.feed] = slices.DeleteFunc(h.chunks[c.feed], func(other *chunk) bool { return other == c })
	if len(h.chunks[c.feed]) == 0 {
		delete(h.chunks, c.feed)
	}
}

// sweep drops the idle chunks.
func (h *hub) sweep() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for h.byUse.Len() > 0 {
		oldest := h.byUse.Front().Value.(*chunk)
		if time.Since(oldest.used) < chunkIdleMax {
			time.AfterFunc(chunkIdleMax, h.sweep)
			return
		}
		h.dropLocked(oldest)
	}
	h.sweeping = false
}

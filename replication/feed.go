package replication

import (
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/planted"
)

const (
	// readBytesMax and readPartsMax bound one data frame. A single larger batch is still sent.
	readBytesMax = 1 << 20
	readPartsMax = 512
	// readRetry is the pause after a read of the leader's log has failed.
	readRetry = time.Second
)

// feed is the leader's end of one cursor: the stream of one partition to one follower.
type feed struct {
	leader      *leader
	remote      *remote
	link        *Link
	cursor      uint64
	brokerEpoch int64
	crossRack   bool  // consumers may read from this follower, so it gets the high watermark without delay
	next        int64 // the next offset to send
	told        positions
	queued      bool // in a lane's ready list, or being read
	comparing   bool // nothing is sent before a record of the follower has been compared
	failing     bool
	resumeAt    time.Duration
}

func (l *Link) receiveFromFollower(f *Frame) {
	defer f.Release()
	l.withheld = f.withheld
	for id, bytes := range f.grants {
		l.lanes[id].credit = min(l.lanes[id].credit+bytes, laneWindows[id])
		l.lanes[id].window = max(l.lanes[id].window, l.lanes[id].credit)
	}
	for i := range f.entries {
		e := &f.entries[i]
		switch feed := l.feeds[e.cursor]; {
		case feed == nil && e.kind.opens():
			l.open(e)
		case feed == nil:
		case (e.kind == kindProgress || e.kind == kindUnwritable) && e.end <= feed.next:
			r := feed.remote
			if e.end > r.end {
				l.progressAt = l.node.running
			}
			r.start, r.end, r.cleaned, r.unwritable = e.start, e.end, e.cleaned, e.kind == kindUnwritable
			r.disk.set(l.node.now, e.age, l.node.settings.StallMax)
			feed.leader.p.touch()
		case e.kind == kindClose:
			feed.close()
		default:
			feed.reject()
		}
	}
	if f.ticket > l.ticket {
		l.ticket = f.ticket
		l.node.recheckWaits()
	}
}

// open starts a feed if the follower's log is a prefix of the leader's.
func (l *Link) open(e *entry) {
	n := l.node
	if !n.Owns(e.key.topic, e.key.id) {
		l.queue(entry{kind: kindMisrouted, cursor: e.cursor, positions: positions{end: int64(n.team.size)}})
		return
	}
	p := n.byKey[e.key]
	r := p.admit(l.Broker, e)
	if r == nil {
		l.queue(entry{kind: kindClose, cursor: e.cursor})
		return
	}
	r.feed.reject()
	r.end = -1
	// The log's own end, because p.state can be older than what a previous feed has sent.
	epoch, end := e.epoch, p.log.Frontiers().Next
	if e.epoch >= 0 && e.epoch != e.leaderEpoch && !planted.SkipEpochComparison.On() {
		epoch, end = p.state.Epochs.End(e.epoch, p.state.Next)
	}
	if epoch != e.epoch || end < e.end {
		l.queue(entry{kind: kindDiverged, cursor: e.cursor, epoch: epoch, positions: positions{start: p.quarantineEnd(e.end), end: end}})
		return
	}
	r.feed = &feed{
		leader: p.leader, remote: r, link: l, cursor: e.cursor, brokerEpoch: e.brokerEpoch, next: e.end,
		crossRack: n.crossRack(l.Broker),
	}
	if l.feeds[e.cursor] = r.feed; e.kind == kindOpenCompared {
		r.feed.compare(e.start, e.sample)
		return
	}
	r.feed.start()
}

// quarantineEnd returns the end of the last quarantined range that begins below offset, or 0. The leader's epochs may be
// wrong there, so a follower that seems to diverge may have the only copy.
func (p *partition) quarantineEnd(offset int64) (end int64) {
	for _, r := range p.log.Quarantined() {
		if r.From < offset {
			end = r.To
		}
	}
	return end
}

// start tells the follower that its cursor is accepted. The compacted offset in this entry is only for missesTombstones,
// and permits no removal.
func (f *feed) start() {
	e := f.update()
	e.cleaned, f.told.cleaned = max(e.cleaned, f.leader.forgottenCompaction), 0
	f.link.queue(e)
	f.leader.p.touch()
}

// admit returns the replica that an open request is from, or nil if its view of the partition is not the leader's.
func (p *partition) admit(broker int32, e *entry) *remote {
	if p == nil || p.leader == nil || !p.leader.ready || p.state.Err != nil && !p.drains() || e.leaderEpoch != p.meta.LeaderEpoch {
		return nil
	}
	b, registered := p.node.image.Broker(broker)
	if r := p.leader.remote(broker); r != nil && r.log == e.log && registered && b.Epoch == e.brokerEpoch {
		return r
	}
	return nil
}

// crossRack reports whether broker is in a rack that this broker is not in.
func (n *Node) crossRack(broker int32) bool {
	self, registered := n.image.Broker(n.options.NodeID)
	other, ok := n.image.Broker(broker)
	return registered && ok && other.Rack != nil && (self.Rack == nil || *self.Rack != *other.Rack)
}

func (f *feed) closed() bool { return f.remote.feed != f }

func (f *feed) close() {
	delete(f.link.feeds, f.cursor)
	f.remote.feed = nil
	f.leader.p.touch()
}

// reject closes a feed, which may be nil, and tells the follower.
func (f *feed) reject() {
	if f != nil {
		f.link.queue(entry{kind: kindClose, cursor: f.cursor})
		f.close()
	}
}

// update returns an entry with the leader's current positions.
func (f *feed) update() entry {
	p := f.leader.p
	f.told = positions{start: p.state.Start, end: p.state.Next, highWatermark: p.state.HighWatermark, cleaned: p.role.Cleaned}
	return entry{kind: kindUpdate, cursor: f.cursor, positions: f.told}
}

func (f *feed) offset() int64 { return max(f.next, f.leader.p.state.Start) }

// step queues what the follower has not received yet.
func (f *feed) step() {
	p := f.leader.p
	switch {
	case f.comparing:
		return
	case f.queued || f.offset() >= p.state.Next || f.remote.unwritable && !f.remote.inISR:
	case p.node.now < f.resumeAt:
		p.later()
	default:
		lane := &f.link.lanes[f.lane()]
		if lane.ready, f.queued = append(lane.ready, f), true; p.state.Light {
			lane.reservedUntil = p.node.now + lightReserveTime
		}
	}
	stale := f.told.highWatermark != p.state.HighWatermark || f.told.cleaned != p.role.Cleaned
	switch {
	case f.told.start != p.state.Start, stale && (p.ticked || f.crossRack):
		f.link.queue(f.update())
	case stale:
		p.later() // the next batches usually carry it
	}
}

func (f *feed) lane() laneID {
	p := f.leader.p
	switch required := f.leader.required(f.remote); {
	case required && f.offset() >= p.state.TailStart:
		return laneLive
	case !required && !f.leader.suspended(f.remote) && (p.throttled.leaders.has(p.key.id, p.meta.Leader) || p.throttled.followers.has(p.key.id, f.remote.broker)):
		return laneThrottled
	}
	return laneCatchUp
}

// requeueThrottled releases the feeds that wait in the throttled lane and no longer belong there.
func (l *Link) requeueThrottled() {
	lane := &l.lanes[laneThrottled]
	lane.ready = slices.DeleteFunc(lane.ready, func(f *feed) bool {
		if f.queued = !f.closed() && f.lane() == laneThrottled; !f.queued {
			f.leader.p.touch()
		}
		return !f.queued
	})
}

// startRead reads the next data frame of a lane.
func (l *Link) startRead(id laneID) {
	lane := &l.lanes[id]
	bytes := min(lane.credit, readBytesMax)
	if id == laneThrottled {
		bytes = l.node.sent.allowance(min(bytes, lane.credit-l.withheld))
	}
	// The follower would journal a small piece of a backlog, and so write it twice. A quarter of the window always returns.
	awaitsCredit := id == laneCatchUp && bytes < lane.window/4
	if lane.reading != nil || len(lane.ready) == 0 || bytes <= 0 || awaitsCredit {
		return
	}
	if lane.ready = slices.DeleteFunc(lane.ready, (*feed).closed); len(lane.ready) == 0 {
		return
	}
	count := len(lane.ready)
	if id == laneLive {
		if count = lane.nextFeeds(l.node.now); count == 0 {
			return
		}
	}
	f, count := newFrame(), min(count, readPartsMax)
	f.link, f.lane, f.feeds = l, id, append(f.feeds, lane.ready[:count]...)
	lane.ready, lane.reading = slices.Delete(lane.ready, 0, count), f
	f.read.Parts = slices.Grow(f.read.Parts, count)[:count]
	for i, feed := range f.feeds {
		part := &f.read.Parts[i]
		part.Log, part.Offset, part.BytesMax, part.Bound = feed.leader.p.log, feed.offset(), int(bytes), engine.BoundNext
	}
	f.read.BytesMax, f.read.Aside = int(bytes), id == laneLive
	l.node.options.Engine.Read(&f.read)
}

// abandonStalledRead frees a lane whose read waits for a hung disk while partitions on other disks need it. The feeds of the
// hung disk stay with the read, so that none of them blocks the lane again.
func (l *Link) abandonStalledRead(id laneID) {
	lane := &l.lanes[id]
	stalled := func(f *feed) bool { return f.leader.p.disk().Stalled }
	works := func(f *feed) bool { return !stalled(f) }
	f := lane.reading
	if f == nil || !slices.ContainsFunc(f.feeds, stalled) || !slices.ContainsFunc(f.feeds, works) && !slices.ContainsFunc(lane.ready, works) {
		return
	}
	for _, feed := range f.feeds {
		if works(feed) {
			lane.ready = append(lane.ready, feed)
		}
	}
	f.feeds, lane.reading = slices.DeleteFunc(f.feeds, works), nil
}

// finishRead sends what the engine has read.
func (l *Link) finishRead(f *Frame) {
	n, lane := l.node, &l.lanes[f.lane]
	if lane.reading != f { // abandoned: its credit may have been used since
		for _, feed := range f.feeds {
			feed.queued = false
			feed.leader.p.touch()
		}
		f.Release()
		return
	}
	lane.reading = nil
	progressed, waiting := false, len(lane.ready)
	for i, feed := range f.feeds {
		part := &f.read.Parts[i]
		feed.queued, progressed = false, progressed || part.Bytes > 0
		switch {
		case feed.closed():
			continue
		case part.Bytes > 0:
			feed.addBatches(f, part)
		case part.Err != nil || !progressed:
			feed.pause(part.Err)
		default:
			feed.step() // the frame was full: this feed goes before those that were served
			if feed.queued && f.lane != laneLive {
				continue
			}
		}
		feed.leader.p.touch()
	}
	if f.lane != laneLive { // the engine reads ahead for the feeds that did not fit, so they come first
		slices.Reverse(lane.ready[:waiting])
		slices.Reverse(lane.ready[waiting:])
		slices.Reverse(lane.ready)
	}
	if len(f.entries) == 0 {
		f.Release()
		return
	}
	lane.credit, lane.lastFrame = lane.credit-f.payloadBytes, f.payloadBytes
	n.metrics.SentBytes += f.payloadBytes
	if n.crossRack(l.Broker) {
		n.metrics.CrossRackBytes += f.payloadBytes
	}
	if f.lane == laneThrottled {
		n.sent.take(f.payloadBytes)
		n.metrics.ThrottledBytes += f.payloadBytes
	}
	l.sendPending()
	l.send(f)
}

func (f *feed) addBatches(frame *Frame, part *engine.ReadPart) {
	e := f.update()
	e.bytes, e.age = int64(part.Bytes), part.Age()
	frame.entries, frame.payload = append(frame.entries, e), append(frame.payload, part.Batches...)
	frame.payloadBytes += e.bytes
	for batch := range batches(part.Batches[len(part.Batches)-1]) {
		f.next = batch.LastOffset() + 1
	}
	f.failing = false
}

// pause delays a feed whose read returned nothing, because of err or because the start offset is moving.
func (f *feed) pause(err error) {
	p := f.leader.p
	if err == nil || errors.Is(err, engine.ErrOffsetOutOfRange) || errors.Is(err, engine.ErrClosed) {
		f.resumeAt = p.node.now + time.Millisecond
		return
	}
	if !f.failing {
		p.node.options.Logger.Error("cannot read the log for a follower", "topic", p.topic, "partition", p.key.id, "broker", f.remote.broker, "error", err)
	}
	f.resumeAt, f.failing = p.node.now+readRetry, true
}

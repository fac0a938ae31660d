package replication

import (
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/planted"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/salvage"
)

const (
	// retryMax bounds the pause between attempts to open a cursor.
	retryMax = 500 * time.Millisecond
	// faultRetry is the pause after a fault that is unlikely to clear soon.
	faultRetry = 30 * time.Second
)

// follower is the follower's end of one cursor. Any failure discards it, with all that is in flight, and starts another.
type follower struct {
	p        *partition
	cursor   uint64
	link     *Link // nil until the open request is sent
	reading  bool  // the open request waits for the fingerprint
	search   search
	accepted bool  // the leader has confirmed that this log is a prefix of its own
	next     int64 // the end of what was submitted to the engine
	// keptBelow is the end of the records that the log had when the cursor was opened, or 0 if it had none.
	keptBelow int64
	leader    positions
	reported  entry
	// concedeAt is when it begins to report the leader's start offset although it keeps records below it, or 0.
	concedeAt time.Duration
}

func (p *partition) follow() {
	n := p.node
	switch review, reviewed := p.meta.Review(n.options.NodeID); {
	case p.meta.Leader == meta.NoLeader || p.state.Err != nil || p.outdated != nil:
		p.stopFollowing()
		p.standBy()
		return
	case reviewed:
		p.awaitReview(review)
		return
	case p.follower == nil && !p.leaderHasLog(): // it would reject the cursor; an image will end the wait
		p.standBy()
		return
	case p.follower == nil && n.now < p.retryAt:
		p.standBy()
		p.later()
		return
	case p.follower == nil:
		p.follower = &follower{p: p, cursor: n.newCursor()}
	}
	f := p.follower
	p.setRole(engine.Role{Kind: engine.RoleFollower, Cursor: f.cursor, Limit: f.leader.highWatermark, Cleaned: f.leader.cleaned, Matched: f.accepted})
	switch {
	case f.link == nil && p.state.Role.Cursor == f.cursor:
		f.openCompared()
	case f.accepted && p.replica.Made:
		f.report()
		f.adoptStart()
	}
}

func (p *partition) leaderHasLog() bool {
	log, _ := p.meta.Log(p.meta.Leader)
	return log.Made
}

func (p *partition) stopFollowing() {
	if f := p.follower; f != nil && f.link != nil {
		delete(f.link.followers, f.cursor)
		f.link.queue(entry{kind: kindClose, cursor: f.cursor})
	}
	p.follower = nil
}

// retry discards the cursor and opens another after a pause.
func (p *partition) retry() {
	p.stopFollowing()
	p.backoff = min(max(2*p.backoff, time.Millisecond), retryMax)
	p.retryAt = p.node.now + p.backoff
	p.touch()
}

func (f *follower) open(offset int64, sample fingerprint) {
	p, kind := f.p, kindOpen
	if sample != (fingerprint{}) {
		kind = kindOpenCompared
	}
	f.link, f.next = p.node.linkTo(p.meta.Leader, p.routeToLeader()), p.state.Next
	if f.link.followers[f.cursor] = f; p.state.Start < f.next {
		f.keptBelow = f.next
	}
	f.link.queue(entry{
		kind: kind, cursor: f.cursor, epoch: p.state.Epochs.Last(), sample: sample, positions: positions{start: offset, end: f.next},
		identity: identity{key: p.key, log: p.replica.ID, leaderEpoch: p.meta.LeaderEpoch, brokerEpoch: p.node.options.BrokerEpoch},
	})
}

// report tells the leader what is stored here, if that has changed.
func (f *follower) report() {
	s := &f.p.state
	e := entry{kind: kindProgress, cursor: f.cursor, positions: positions{start: f.reportedStart(), end: s.Stored, cleaned: s.Cleaned}}
	e.age = f.p.latency().value
	if planted.ReportUnsynced.On() {
		e.end = s.Written
	}
	if f.p.unwritable() {
		e.kind = kindUnwritable
	}
	if e != f.reported {
		if f.reported.kind != 0 {
			f.p.backoff = 0
		}
		f.reported = e
		f.link.queue(e)
	}
}

// whenDone returns the completion of an engine job. It clears the flag running.
func (p *partition) whenDone(running *bool) func(error) {
	return func(err error) {
		p.node.post(eventFunc(func() {
			*running = false
			p.touch()
			if err != nil {
				p.fail(err)
			}
		}))
	}
}

// fail starts over after an error from the engine.
func (p *partition) fail(err error) {
	expected := errors.Is(err, engine.ErrClosed) || errors.Is(err, engine.ErrDiskSlow) || p.removed
	if p.backoff < retryMax && !expected {
		p.node.options.Logger.Warn("cannot update a follower's log; retrying", "topic", p.topic, "partition", p.key.id, "error", err)
	}
	p.backoff = retryMax
	p.retry()
}

func (l *Link) receiveFromLeader(frame *Frame) {
	n := l.node
	if frame.ticket > l.ticket {
		l.ticket = frame.ticket
		l.pending()
	}
	n.metrics.ReceivedBytes += frame.payloadBytes
	if frame.lane == laneThrottled {
		n.received.take(frame.payloadBytes)
	}
	rest := frame.received
	for i := range frame.entries {
		e := &frame.entries[i]
		switch f := l.followers[e.cursor]; {
		case f == nil:
		case e.kind == kindUpdate:
			f.update(e, rest[:e.bytes], &frame.group)
		case e.kind == kindDiverged:
			_, end := f.p.state.Epochs.End(e.epoch, f.next)
			f.p.truncate(min(end, e.end), e.start)
		case e.kind == kindDiffers:
			f.p.disputeLastEpoch("the leader has other records under the same epoch")
		case e.kind == kindMisrouted:
			f.reroute(int(e.end))
		case e.kind == kindLacks:
			f.searchOn(e.start, e.epoch)
		default:
			f.p.retry()
		}
		rest = rest[e.bytes:]
	}
	if frame.link = l; len(frame.group.Appends) == 0 {
		l.finishAppend(frame)
		return
	}
	if lane := &l.lanes[frame.lane]; len(n.disks) > 1 {
		lane.appending = append(lane.appending, pendingAppend{frame, n.now})
	}
	n.options.Engine.Append(&frame.group)
}

// update takes the leader's positions and adds its batches to group.
func (f *follower) update(e *entry, data []byte, group *engine.AppendGroup) {
	p := f.p
	if !f.accepted {
		p.settleDoubts()
	}
	if f.missesTombstones(e.positions) {
		p.outdated = errMissedTombstones
		p.retry()
		return
	}
	if !f.accepted {
		e.cleaned = 0 // see feed.start
	}
	f.accepted, f.leader, p.knownEpoch, p.activeUnder = true, e.positions, p.meta.LeaderEpoch, p.meta
	p.touch()
	for batch := range batches(data) {
		switch base := batch.BaseOffset(); {
		case base > f.next && base <= e.start:
			f.skipTo(base)
			return
		case base > f.next || batch.LastOffset() < f.next:
			p.retry()
			return
		case base < f.next:
			if batch = emptyRemainder(batch, f.next); batch == nil {
				p.truncate(base, 0)
				return
			}
		}
		f.next = batch.LastOffset() + 1
		group.Appends = append(group.Appends, engine.Append{Log: p.log, Batch: batch, Cursor: f.cursor, Age: e.age})
	}
	if f.next < e.start && e.start == e.end {
		f.skipTo(e.start)
	}
}

// emptyRemainder returns an empty batch for the offsets of batch from offset on, or nil if there are records among them.
// Compaction extends batches over the offsets of those it removes, so one can straddle a follower's log end.
func emptyRemainder(batch record.Batch, offset int64) record.Batch {
	var reader record.Reader
	defer reader.Close()
	for reader.Skim(batch); reader.Next(); {
		if reader.Record().Offset >= offset {
			return nil
		}
	}
	var builder record.Builder
	options := record.BuilderOptions{BaseOffset: offset, LeaderEpoch: batch.LeaderEpoch()}
	if batch.RecordCount() == 0 && batch.ProducerEpoch() == record.GapProducerEpoch { // the rest of an accepted gap stays one
		options.Idempotent, options.ProducerID, options.ProducerEpoch, options.BaseSequence = true, batch.ProducerID(), batch.ProducerEpoch(), batch.BaseSequence()
	}
	builder.Reset(options)
	builder.SetLastOffsetDelta(int32(batch.LastOffset() - offset))
	empty, err := builder.Build()
	if err != nil || reader.Err() != nil {
		return nil
	}
	return empty
}

// finishAppend frees the credit of a frame that the engine has taken.
func (l *Link) finishAppend(frame *Frame) {
	lane := &l.lanes[frame.lane]
	lane.credit -= frame.payloadBytes
	if at := slices.IndexFunc(lane.appending, func(p pendingAppend) bool { return p.frame == frame }); at >= 0 {
		lane.appending = slices.Delete(lane.appending, at, at+1)
	}
	for i := range frame.group.Appends {
		if a := &frame.group.Appends[i]; a.Err != nil && l.followers[a.Cursor] != nil {
			l.followers[a.Cursor].p.fail(a.Err)
		}
	}
	frame.Release()
}

// truncate removes the part of the log that diverges from the leader's. quarantineEnd is that of the leader.
func (p *partition) truncate(offset, quarantineEnd int64) {
	n, s := p.node, &p.state
	if p.disputeTruncation(offset) {
		return
	}
	if offset < quarantineEnd {
		p.setAsideAndRewind(offset, salvage.ReasonDivergence, false, func(error) { p.dispute(offset, p.state.Next) })
		return
	}
	if reason, keep := p.unreviewedSalvage(); keep {
		p.setAsideAndRewind(offset, reason, true, func(error) { p.dispute(offset, p.state.Next) })
		return
	}
	if p.keepUnreplicated(offset) {
		return
	}
	n.options.Logger.Info("truncating records that the leader does not have", "topic", p.topic, "partition", p.key.id, "from", offset, "to", s.Next-1)
	n.metrics.Truncations++
	n.options.Engine.StartRewind(p.log, offset, p.beginRewind())
}

// reset restarts a log that ends below the leader's start offset.
func (p *partition) reset(offset int64) {
	n := p.node
	n.options.Logger.Info("follower is behind the leader's log start; resetting its log", "topic", p.topic, "partition", p.key.id, "offset", offset)
	n.metrics.Resets++
	log, done := p.log, p.beginRewind()
	start := func(state engine.Reset) { n.options.Engine.StartReset(log, state, done) }
	if n.options.ResetState == nil {
		start(engine.Reset{Offset: offset})
		return
	}
	n.options.ResetState(p.key.topic, p.key.id, offset, start)
}

func (p *partition) beginRewind() (done func(error)) {
	p.stopFollowing()
	p.standBy()
	p.rewinding = true
	return p.whenDone(&p.rewinding)
}

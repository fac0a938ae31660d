package replication

import (
	"cmp"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// concedeAfter is how long a follower reports its own start offset while it keeps records that its leader has deleted.
// It then reports the leader's, for which the ISR and DeleteRecords wait.
const concedeAfter = 2 * time.Second

// LeaderStart is a leader's start offset, above that of a follower.
type LeaderStart struct {
	Topic                  meta.TopicID
	Partition, LeaderEpoch int32
	// Start and End are those of the leader's log.
	Start, End int64
	// Reset says that the follower cannot copy anything before it has deleted its whole log.
	Reset bool
}

// DeletedBelow returns the offset below which a user's deletion covers a log.
func DeletedBelow(deleted meta.Deletion, s *engine.LogState) int64 {
	_, end := s.Epochs.End(deleted.Epoch, s.Next)
	return min(deleted.Offset, end)
}

// deletable returns how far the log may now follow its leader to a start offset.
func (f *follower) deletable(start int64, reset bool) int64 {
	p := f.p
	deleted, review := max(p.state.Start, DeletedBelow(p.meta.Deleted, &p.state)), p.node.options.Deletable
	if review == nil || deleted >= min(start, f.next) {
		return start
	}
	return min(start, max(deleted, review(p.log, LeaderStart{p.key.topic, p.key.id, p.meta.LeaderEpoch, start, f.leader.end, reset})))
}

// adoptStart deletes what the leader has deleted, as far as that is justified or the records are safe elsewhere.
func (f *follower) adoptStart() {
	p := f.p
	if f.leader.start <= p.state.Start {
		f.concedeAt = 0
		return
	}
	if p.advancing || f.leader.start > p.state.HighWatermark {
		return
	}
	start := f.deletable(f.leader.start, false)
	if start < f.leader.start {
		f.concedeAt = cmp.Or(f.concedeAt, p.node.now+concedeAfter)
	}
	if limit := p.node.options.DeleteLimit; limit != nil && start > p.state.Start {
		start = limit(p.key.topic, p.key.id, p.state.Start, start)
	}
	if start <= p.state.Start {
		p.later()
		return
	}
	p.advancing = true
	p.node.options.Engine.StartAdvance(p.log, start, p.whenDone(&p.advancing))
}

// reportedStart returns the start offset for a progress report. It never claims a recorded deletion that is not done.
func (f *follower) reportedStart() int64 {
	p := f.p
	if f.concedeAt == 0 || p.node.now < f.concedeAt || p.state.Start < DeletedBelow(p.meta.Deleted, &p.state) {
		return p.state.Start
	}
	return max(p.state.Start, f.leader.start)
}

// skipTo resets a log that ends below the leader's start offset, once its records may be deleted.
func (f *follower) skipTo(offset int64) {
	if f.deletable(offset, true) < f.next {
		f.p.retry()
		return
	}
	f.p.reset(offset)
}

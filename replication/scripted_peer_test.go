package replication

import (
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// scriptedFollower takes the place of broker 3, so that a test can send the leader late or wrong messages.
type scriptedFollower struct {
	*rig
	link     *Link
	received []entry
}

func (f *scriptedFollower) Send(frame *Frame) {
	f.received = append(f.received, frame.entries...)
	frame.Release()
}

func (*scriptedFollower) Close() {}

// scriptFollower stops broker 3 without fencing it, and connects to the leader in its name.
func (r *rig) scriptFollower() *scriptedFollower {
	if h := r.hosts[3]; h.node != nil {
		h.node.Close()
		h.node = nil
		r.turn()
	}
	f := &scriptedFollower{rig: r}
	f.link = r.leader().node.Accept(3, Route{}, f)
	return f
}

// deliverEntries hands a link one frame and lets the brokers react.
func (r *rig) deliverEntries(link *Link, payload []byte, entries ...entry) {
	frame := newFrame()
	frame.entries, frame.grants = append(frame.entries, entries...), laneWindows
	frame.received, frame.payloadBytes = payload, int64(len(payload))
	link.Receive(frame)
	r.pass(200 * time.Millisecond)
}

func (f *scriptedFollower) tell(entries ...entry) { f.deliverEntries(f.link, nil, entries...) }

// opening is a valid request for a cursor at the start of the log.
func (f *scriptedFollower) opening(cursor uint64) entry {
	log, _ := f.partition().Log(3)
	return entry{kind: kindOpen, cursor: cursor, epoch: -1, identity: identity{
		key: partitionKey{topic: f.topic().ID}, log: log.ID, leaderEpoch: f.partition().LeaderEpoch, brokerEpoch: f.epochOf(3),
	}}
}

func storedUpTo(cursor uint64, end int64) entry {
	return entry{kind: kindProgress, cursor: cursor, positions: positions{end: end}}
}

func (f *scriptedFollower) got(kind entryKind) bool {
	return slices.ContainsFunc(f.received, func(e entry) bool { return e.kind == kind })
}

// appendOnLeader appends a record without waiting for followers, and gives them time to copy it.
func (r *rig) appendOnLeader(value string) {
	r.Helper()
	r.turn()
	r.check(r.result(r.leader().submit(engine.Append{Batch: plain("a", value), LeaderOnly: true})))
	r.pass(100 * time.Millisecond)
}

func (r *rig) expectHighWatermark(want int64) {
	r.Helper()
	if r.pass(200 * time.Millisecond); r.leader().log.State().HighWatermark != want {
		r.Fatalf("the leader is at %+v, want the high watermark %d", r.leader().log.State().Frontiers, want)
	}
}

func TestLeaderFeedsOnlyTheCurrentReplica(t *testing.T) {
	for name, change := range map[string]func(*entry){
		"older leader epoch": func(e *entry) { e.leaderEpoch-- },
		"newer leader epoch": func(e *entry) { e.leaderEpoch++ },
		"earlier process":    func(e *entry) { e.brokerEpoch-- },
		"another log":        func(e *entry) { e.log[0]++ },
		"another topic":      func(e *entry) { e.key.topic[0]++ },
		"not an open":        func(e *entry) { e.kind = kindProgress },
	} {
		t.Run(name, func(t *testing.T) {
			f := newRig(t, engine.LogConfig{}, nil).scriptFollower()
			f.appendOnLeader("1")
			open := f.opening(1)
			change(&open)
			f.tell(open)
			f.tell(storedUpTo(1, 1))
			if f.expectHighWatermark(0); f.got(kindUpdate) {
				t.Fatalf("the leader sent %+v", f.received)
			}
			f.tell(f.opening(2))
			f.tell(storedUpTo(2, 1))
			f.expectHighWatermark(1)
		})
	}
}

func TestProgressCountsOnlyUnderTheCurrentCursor(t *testing.T) {
	for name, meanwhile := range map[string]func(*scriptedFollower){
		"closed":                 func(f *scriptedFollower) { f.tell(entry{kind: kindClose, cursor: 1}) },
		"reopened":               func(f *scriptedFollower) { f.tell(f.opening(2)) },
		"reconnected":            func(f *scriptedFollower) { f.scriptFollower() },
		"more than was sent":     func(f *scriptedFollower) { f.tell(storedUpTo(1, 2)) },
		"a leader's message":     func(f *scriptedFollower) { f.tell(entry{kind: kindUpdate, cursor: 1}) },
		"open on a closed link":  func(f *scriptedFollower) { f.link.Close(); f.tell(f.opening(1)) },
		"stored, then truncated": func(f *scriptedFollower) { f.tell(storedUpTo(1, 1)); f.tell(f.opening(2)) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newRig(t, engine.LogConfig{}, nil).scriptFollower()
			f.hosts[2].isolated = true
			f.tell(f.opening(1))
			f.appendOnLeader("1")
			meanwhile(f)
			f.hosts[2].isolated = false
			f.tell(storedUpTo(1, 1))
			f.expectHighWatermark(0)
		})
	}
}

func TestLateFrameOfAReplacedConnectionIsIgnored(t *testing.T) {
	old := newRig(t, engine.LogConfig{}, nil).scriptFollower()
	f := old.scriptFollower()
	f.tell(f.opening(2))
	f.appendOnLeader("1")
	old.tell(old.opening(1))
	f.tell(storedUpTo(2, 1))
	f.expectHighWatermark(1)
}

func TestLeaderClosesCursorsThatAreOutOfDate(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"leadership moved": func(r *rig) { r.elect(2) },
		"leader removed":   func(r *rig) { r.reassignTo(2, 3) },
		"follower removed": func(r *rig) { r.reassignTo(1, 2) },
		"sole replica":     func(r *rig) { r.reassignTo(1) },
		"topic deleted":    func(r *rig) { r.deleteTopicOn(r.leader()) },
		"log replaced":     func(r *rig) { r.reportLog(3, meta.LogLost) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newRig(t, engine.LogConfig{}, nil).scriptFollower()
			f.tell(f.opening(1))
			change(f.rig)
			if f.pass(100 * time.Millisecond); !f.got(kindClose) {
				t.Errorf("the leader sent %+v", f.received)
			}
		})
	}
}

func TestFollowerIsProposedOnlyWhenItCouldLead(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*rig)
		report    entry
		proposed  bool
	}{
		"complete":          {func(*rig) {}, storedUpTo(1, 2), true},
		"incomplete":        {func(*rig) {}, storedUpTo(1, 1), false},
		"unwritable":        {func(*rig) {}, entry{kind: kindUnwritable, cursor: 1, positions: positions{end: 2}}, false},
		"fenced":            {func(r *rig) { r.fence(3) }, storedUpTo(1, 2), false},
		"restarted":         {func(r *rig) { r.start(3); r.hosts[3].node = nil }, storedUpTo(1, 2), false},
		"more is committed": {func(r *rig) { r.produce(plain("a", "3")) }, storedUpTo(1, 2), false},
		"keeps deleted records": {func(r *rig) {
			r.check(r.leader().engine.AdvanceStart(r.Context(), r.leader().log.ID(), 1))
		}, storedUpTo(1, 2), false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{}, nil)
			r.cut(3)
			r.commit(meta.UnfenceBroker{ID: 3, Epoch: r.epochOf(3)})
			r.produce(plain("a", "1", "a", "2"))
			r.noQuorum = true
			f := r.scriptFollower()
			f.tell(f.opening(1))
			f.tell(storedUpTo(1, 0)) // the leader now measures its lag against offset 2
			c.meanwhile(r)
			r.turn()
			if f.tell(c.report); len(r.commands) > 0 != c.proposed {
				t.Errorf("%d proposals", len(r.commands))
			}
		})
	}
}

// Until its high watermark has reached its own epoch, a leader does not know how much its predecessor committed.
func TestFollowerNeedsAllRecordsOfEarlierEpochsToJoin(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.cut(3)
	r.commit(meta.UnfenceBroker{ID: 3, Epoch: r.epochOf(3)})
	r.produce(plain("a", "1"))
	r.cut(1) // before broker 2 learns the high watermark
	r.noQuorum = true
	r.expectHighWatermark(0)
	f := r.scriptFollower()
	if f.tell(f.opening(1), storedUpTo(1, 0)); len(r.commands) > 0 {
		t.Fatal("a follower that lacks an acknowledged record was proposed")
	}
	if f.tell(storedUpTo(1, 1)); len(r.commands) == 0 {
		t.Fatal("a complete follower was not proposed")
	}
}

func TestTombstonesWaitForTheLeastCompactedReplica(t *testing.T) {
	f := newRig(t, engine.LogConfig{}, nil).scriptFollower()
	f.tell(f.opening(1))
	f.appendOnLeader("1")
	f.tell(entry{kind: kindProgress, cursor: 1, positions: positions{end: 1, cleaned: 1}})
	if cleaned := f.leader().log.State().Role.Cleaned; cleaned != 0 {
		t.Errorf("all replicas count as compacted up to offset %d", cleaned)
	}
}

func TestFollowerAppendsOnlyWhatContinuesItsLog(t *testing.T) {
	at := func(offset int64, pairs ...string) record.Batch {
		return batchOf(record.BuilderOptions{BaseOffset: offset}, pairs...)
	}
	// The follower has the offsets 0 and 1, of which 0 is committed.
	for name, c := range map[string]struct {
		start, end         int64 // of the leader
		batch              record.Batch
		closed             bool
		wantStart, wantEnd int64
	}{
		"the next batch":                    {end: 3, batch: at(2, "a", "x"), wantEnd: 3},
		"the next batch of a closed cursor": {end: 3, batch: at(2, "a", "x"), closed: true, wantEnd: 2},
		"a reset for a closed cursor":       {start: 5, end: 5, closed: true, wantEnd: 2},
		"a gap":                             {end: 4, batch: at(3, "a", "x"), wantEnd: 2},
		"a repeated batch":                  {end: 2, batch: at(1, "a", "x"), wantEnd: 2},
		"records across the log end":        {end: 3, batch: at(1, "a", "x", "a", "y"), wantEnd: 1},
		"a start above the high watermark":  {start: 2, end: 2, wantEnd: 2},
		"a start beyond the log, no batch":  {start: 5, end: 6, wantEnd: 2},
		"a start beyond the log":            {start: 5, end: 6, batch: at(5, "a", "x"), wantStart: 5, wantEnd: 5},
		"an empty log that starts beyond":   {start: 5, end: 5, wantStart: 5, wantEnd: 5},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{}, nil)
			r.produce(plain("a", "1"))
			r.converge()
			r.hosts[2].isolated = true
			r.appendOnLeader("2")
			h := r.hosts[3]
			f := h.node.partitions[0].follower
			if h.isolated = true; c.closed {
				r.deliverEntries(f.link, nil, entry{kind: kindClose, cursor: f.cursor})
			}
			update := entry{kind: kindUpdate, cursor: f.cursor, bytes: int64(len(c.batch)), positions: positions{start: c.start, end: c.end, highWatermark: 1}}
			r.deliverEntries(f.link, c.batch, update)
			if s := h.log.State(); s.Start != c.wantStart || s.Next != c.wantEnd || s.HighWatermark != max(1, c.wantStart) || s.Err != nil {
				t.Errorf("the follower is at %+v, %v", s.Frontiers, s.Err)
			}
		})
	}
}

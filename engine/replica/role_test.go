package replica

import (
	"errors"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

// errWaiting is the outcome of a produce that has no response yet.
var errWaiting = errors.New("no response")

// replicatedLog plays the engine for one replica of a replicated partition.
type replicatedLog struct {
	*testing.T
	p         *Partition
	role      engine.Role
	frontiers engine.Frontiers
	outcomes  map[*engine.Append]error
	unstable  int64
}

// newReplicatedLog returns an empty log that leads under epoch 1.
func newReplicatedLog(t *testing.T, options Options) *replicatedLog {
	l := &replicatedLog{T: t, p: New(options), outcomes: map[*engine.Append]error{}, unstable: -1}
	l.step(engine.Event{Kind: engine.EventOpened, Role: &engine.Role{Kind: engine.RoleFollower}})
	l.assume(engine.Role{Kind: engine.RoleLeader, Epoch: 1})
	return l
}

func (l *replicatedLog) step(event engine.Event) {
	event.Frontiers = l.frontiers
	for _, e := range l.p.Step(1, &event, nil) {
		switch e.Kind {
		case engine.EffectAppend:
			l.frontiers.Next++
		case engine.EffectAnswer:
			l.outcomes[e.Append] = e.Err
		case engine.EffectHighWatermark:
			l.frontiers.HighWatermark = e.Offset
		case engine.EffectUnstable:
			l.unstable = e.Offset
		}
	}
}

func (l *replicatedLog) assume(role engine.Role) {
	l.role = role
	l.step(engine.Event{Kind: engine.EventRole, Role: &role})
}

// produce submits a batch of one record.
func (l *replicatedLog) produce(a engine.Append) *engine.Append {
	l.outcomes[&a] = errWaiting
	l.step(engine.Event{Kind: engine.EventProduce, Append: &a})
	return &a
}

// copy appends a batch of one record as a follower.
func (l *replicatedLog) copy(batch record.Batch) {
	l.step(engine.Event{Kind: engine.EventCopy, Append: &engine.Append{Batch: batch}})
	l.frontiers.Next++
}

func (l *replicatedLog) fsync() {
	l.frontiers.Written, l.frontiers.Durable = l.frontiers.Next, l.frontiers.Next
	l.step(engine.Event{Kind: engine.EventAdvanced})
}

// replicate reports that the followers have stored everything below end.
func (l *replicatedLog) replicate(end int64) {
	l.role.Limit = end
	l.assume(l.role)
}

func (l *replicatedLog) commit() {
	l.fsync()
	l.replicate(l.frontiers.Next)
}

func (l *replicatedLog) expect(want error, requests ...*engine.Append) {
	l.Helper()
	for i, a := range requests {
		if !errors.Is(l.outcomes[a], want) {
			l.Fatalf("produce %d of %d: %v, want %v", i+1, len(requests), l.outcomes[a], want)
		}
	}
}

func acksAll(sequence int32) engine.Append {
	return engine.Append{Batch: from(7, 0, sequence, 1).at(0)}
}

func acksOne(sequence int32) engine.Append {
	a := acksAll(sequence)
	a.LeaderOnly = true
	return a
}

func TestAcknowledgementNeedsTheLeadersFsyncAndTheFollowersAsAsked(t *testing.T) {
	for _, followersFirst := range []bool{false, true} {
		l := newReplicatedLog(t, Options{})
		all, one := l.produce(acksAll(0)), l.produce(acksOne(1))
		allRetry, oneRetry := l.produce(acksAll(1)), l.produce(acksOne(0))
		if followersFirst {
			l.replicate(2)
			l.expect(errWaiting, all, allRetry, one, oneRetry)
		} else {
			l.fsync()
			l.expect(errWaiting, all, allRetry)
			l.expect(nil, one, oneRetry)
		}
		if l.frontiers.HighWatermark != 0 {
			t.Fatalf("followers first %t: the high watermark is %d", followersFirst, l.frontiers.HighWatermark)
		}
		l.commit()
		l.expect(nil, all, allRetry, one, oneRetry)
	}
}

func TestLostLeadershipFailsWaitingProduces(t *testing.T) {
	for name, role := range map[string]engine.Role{
		"follower":    {Kind: engine.RoleFollower, Epoch: 1, Limit: 2},
		"isolated":    {Kind: engine.RoleLeader, Epoch: 1, Limit: 2, Isolated: true},
		"later epoch": {Kind: engine.RoleLeader, Epoch: 3, Limit: 2},
	} {
		t.Run(name, func(t *testing.T) {
			l := newReplicatedLog(t, Options{})
			waiting := []*engine.Append{l.produce(acksAll(0)), l.produce(acksOne(1)), l.produce(acksAll(0))}
			l.assume(role)
			stale := acksAll(2)
			stale.CheckEpoch, stale.Epoch = true, 1
			waiting = append(waiting, l.produce(stale))
			l.fsync()
			l.expect(ErrNotLeader, waiting...)
		})
	}
}

func TestNothingIsCommittedBelowMinISR(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	all, one := l.produce(acksAll(0)), l.produce(acksOne(1))
	l.role.BelowMinISR = true
	l.replicate(2)
	rejected, accepted := l.produce(acksAll(2)), l.produce(acksOne(2))
	l.commit()
	l.expect(ErrNotEnoughReplicasAfterAppend, all)
	l.expect(ErrNotEnoughReplicas, rejected)
	l.expect(nil, one, accepted)
	if l.frontiers.HighWatermark != 0 || l.frontiers.Next != 3 {
		t.Errorf("the log is at %+v", l.frontiers)
	}
}

func TestRejectedFirstBatchIsNotOvertaken(t *testing.T) {
	for want, role := range map[error]engine.Role{
		ErrNotLeader:         {Kind: engine.RoleFollower, Epoch: 1},
		ErrNotEnoughReplicas: {Kind: engine.RoleLeader, Epoch: 1, BelowMinISR: true},
	} {
		l := newReplicatedLog(t, Options{})
		l.assume(role)
		l.expect(want, l.produce(acksAll(0)), l.produce(acksAll(1)), l.produce(engine.Append{Batch: from(8, 0, 0, 1).at(0)}))
		l.assume(engine.Role{Kind: engine.RoleLeader, Epoch: 2})
		l.expect(ErrOutOfOrderSequence, l.produce(acksAll(1)))
		l.expect(errWaiting, l.produce(acksAll(0)), l.produce(acksAll(1)))
	}
}

func TestNewLeaderRecognizesRetriesOfCopiedBatches(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.assume(engine.Role{Kind: engine.RoleFollower, Epoch: 2})
	for sequence := range int32(batchesKept + 1) {
		l.copy(acksAll(sequence).Batch)
	}
	l.fsync()
	l.assume(engine.Role{Kind: engine.RoleLeader, Epoch: 3})
	old, recent := l.produce(acksAll(0)), l.produce(acksAll(batchesKept))
	l.expect(errWaiting, old, recent) // clients take a duplicate for a success
	l.commit()
	l.expect(ErrDuplicateSequence, old)
	l.expect(nil, recent)
	if l.frontiers.Next != batchesKept+1 {
		t.Errorf("the log ends at %d", l.frontiers.Next)
	}
}

// A follower's log lacks the batches that compaction removed before it copied them.
func TestBatchInAGapOfTheSequenceIsNoDuplicate(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	for _, sequence := range []int32{0, 1, 2, 10, 11, 12, 13, 14} {
		l.copy(acksAll(sequence).Batch)
	}
	l.commit()
	l.expect(ErrOutOfOrderSequence, l.produce(acksAll(9)))
}

func TestOpeningAReplicatedLogCommitsNothing(t *testing.T) {
	var recovered []int64
	l := &replicatedLog{T: t, p: New(Options{Recovered: func(id int64) { recovered = append(recovered, id) }})}
	l.p.Replay(acksAll(0).Batch)
	l.frontiers = engine.Frontiers{HighWatermark: 1, Durable: 3, Written: 3, Next: 3}
	l.step(engine.Event{Kind: engine.EventOpened, Role: &engine.Role{Kind: engine.RoleFollower}})
	if l.frontiers.HighWatermark != 1 || !slices.Equal(recovered, []int64{7}) {
		t.Errorf("the log is at %+v and recovered the producers %v", l.frontiers, recovered)
	}
}

func TestEarliestRejectedBatchComesFirst(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.assume(engine.Role{Kind: engine.RoleFollower, Epoch: 1})
	l.expect(ErrNotLeader, l.produce(acksAll(1)), l.produce(acksAll(0)))
	l.assume(engine.Role{Kind: engine.RoleLeader, Epoch: 2})
	l.expect(ErrOutOfOrderSequence, l.produce(acksAll(1)))
}

func TestHighWatermarkDoesNotGoBackAfterATruncationOrReset(t *testing.T) {
	for _, after := range []engine.Frontiers{
		{HighWatermark: 2, Durable: 2, Written: 2, Next: 2},
		{Start: 5, HighWatermark: 5, Durable: 5, Written: 5, Next: 5},
	} {
		l := newReplicatedLog(t, Options{})
		l.write(acksAll(0), acksAll(1))
		l.assume(engine.Role{Kind: engine.RoleFollower, Epoch: 2})
		l.frontiers = after
		l.step(engine.Event{Kind: engine.EventTruncated})
		if l.replicate(after.HighWatermark - 1); l.frontiers != after { // the new leader's high watermark lags
			t.Errorf("the log went from %+v to %+v", after, l.frontiers)
		}
	}
}

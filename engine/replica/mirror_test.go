package replica

import (
	"math"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

const promotionEpoch = 2

// mirroredHistory has a retryable batch of producer 7, a high marker serial of 8, and an aborted transaction of 9.
func mirroredHistory() (appends []engine.Append) {
	for offset, a := range []engine.Append{acksAll(0), data(8, 5, 0, 0), endMarker(8, 5, 40, true), data(9, 0, 0, 0), abort(9, 0, 40)} {
		a.Batch.SetBaseOffset(int64(offset))
		a.Batch.SetLeaderEpoch(promotionEpoch - 1)
		a.Mirrored = true
		appends = append(appends, a)
	}
	return appends
}

func TestMirroredBatchesLeaveNoProducerHistory(t *testing.T) {
	for name, arrive := range map[string]func(*replicatedLog, engine.Append){
		"leader":   func(l *replicatedLog, a engine.Append) { l.write(a) },
		"follower": func(l *replicatedLog, a engine.Append) { l.copy(a.Batch) },
		"recovery": func(l *replicatedLog, a engine.Append) {
			l.p.SetMirroredBelow(promotionEpoch)
			l.p.Replay(a.Batch)
			l.frontiers.Next++
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newReplicatedLog(t, Options{})
			l.p.SetMirroredBelow(math.MaxInt32)
			for offset, a := range mirroredHistory() {
				if arrive(l, a); offset == 3 {
					l.commit()
					l.expectUnstable(3)
				}
			}
			l.p.SetMirroredBelow(promotionEpoch)
			l.assume(engine.Role{Kind: engine.RoleLeader, Epoch: promotionEpoch})
			l.write(acksAll(0), data(8, 0, 0, 1), endMarker(8, 0, 1, true), data(9, 0, 0, 1), endMarker(9, 0, 1, true))
			l.expectUnstable(-1)
			l.expectAborted(0, 10, engine.AbortedTxn{ProducerID: 9, First: 3, Last: 4})
		})
	}
}

func TestBatchesFromThePromotionOnAreDeduplicated(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.p.SetMirroredBelow(promotionEpoch)
	local := slices.Clone(record.Batch(acksAll(0).Batch))
	local.SetLeaderEpoch(promotionEpoch)
	l.copy(local)
	l.assume(engine.Role{Kind: engine.RoleLeader, Epoch: promotionEpoch})
	retry := l.produce(acksAll(0))
	if l.commit(); l.frontiers.Next != 1 {
		t.Error("a retry was appended again")
	}
	l.expect(nil, retry)
}

func TestOnlyTheMirrorAppendsAndOnlyUntilThePromotion(t *testing.T) {
	l, history := newReplicatedLog(t, Options{}), mirroredHistory()
	l.expect(errStaleMirror, l.produce(history[0])) // not a mirror
	l.p.SetMirroredBelow(math.MaxInt32)
	l.expect(ErrMirrored, l.produce(acksAll(0)), l.produce(abort(7, 0, 1)))
	l.write(history[0])
	l.expect(errStaleMirror, l.produce(history[0]), l.produce(history[2]))
	l.p.SetMirroredBelow(promotionEpoch)
	l.expect(errStaleMirror, l.produce(history[1]))
	l.expect(ErrNotLeader, l.produce(acksAll(0))) // it would get a mirrored epoch
	if l.frontiers.Next != 1 {
		t.Errorf("the log ends at %d", l.frontiers.Next)
	}
}

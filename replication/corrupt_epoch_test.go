package replication

import (
	"bytes"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/test/kit/simengine"
)

// corruptBatch changes the batch that contains text on a broker that is down.
func (r restoreRig) corruptBatch(id int32, text string, change func(record.Batch)) {
	h := r.hosts[id]
	stepper, free, err := simengine.Start(h.disk, &r.now, slog.New(slog.DiscardHandler)) // moves the journal to the segment
	r.check(err)
	r.Cleanup(free)
	h.disk = h.disk.Kill(r.seed)
	stepper.Abandon()
	name := h.log.ID().String() + "/" + segment.FileName(0, segment.LogSuffix)
	content, err := h.disk.ReadFile(name)
	r.check(err)
	for rest := content; ; {
		var batch record.Batch
		batch, rest, err = record.Next(rest)
		if r.check(err); bytes.Contains(batch, []byte(text)) {
			change(batch)
			break
		}
	}
	r.check(h.disk.WriteFile(name, content))
}

func (r restoreRig) produceUnder(leader int32, key string) {
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: leader}}})
	r.pass(100 * time.Millisecond)
	r.produce(plain(key, "1"))
}

func TestFollowerKeepsAnEpochThatItsLeaderHasLost(t *testing.T) {
	for _, restart := range []string{"together", "before the follower", "one by one"} {
		for _, guessed := range []bool{false, true} {
			t.Run(fmt.Sprint(restart, " ", guessed), func(t *testing.T) {
				r := newReviewRig(t, "2")
				r.produce(plain("first", "1"))
				r.produceUnder(2, "second")
				r.cut(3)
				r.produceUnder(1, "third")
				epoch := int32(99)
				if guessed {
					epoch = r.partition().LeaderEpoch
				}
				if restart != "one by one" {
					r.cut(1, 2)
				}
				for _, id := range []int32{2, 1} {
					if restart == "one by one" {
						r.electUntil("two replicas in sync", twoInSync)
						r.cut(id)
					}
					r.corruptBatch(id, "second", func(b record.Batch) {
						b.SetLeaderEpoch(epoch)
						b[len(b)-2]++
					})
					r.start(id)
					r.hosts[id].node.options.Repairable = func(*engine.Log) bool { return false }
				}
				if restart != "together" {
					r.electUntil("two replicas in sync", twoInSync)
				}
				r.start(3)
				r.pass(100 * time.Millisecond)
				r.electUntil("the truncation", func(p *meta.Partition) bool { return r.hosts[3].log.State().Next == 1 && len(p.Reviews) == 0 })
				r.expectSalvage("3: second=1")
			})
		}
	}
}

// Recovery cannot tell that such an epoch is false.
func TestFalseEpochOfAnIntactLastBatchLosesNothing(t *testing.T) {
	for _, epoch := range []int32{4, 8, 1 << 30} {
		for _, behind := range []bool{false, true} {
			t.Run(fmt.Sprint(epoch, behind), func(t *testing.T) {
				r := newReviewRig(t, "2")
				r.produce(plain("first", "1"))
				r.produce(plain("second", "1"))
				want := []string{"first=1", "second=1"}
				if r.cut(3); behind {
					r.produce(plain("third", "1"))
					want = append(want, "third=1")
				}
				r.cut(1, 2)
				r.corruptBatch(3, "second", func(b record.Batch) { b.SetLeaderEpoch(epoch) })
				r.start(3)
				r.pass(11 * time.Second) // it saves the epoch, and then a checkpoint
				r.cut(3)
				r.startUntil(allInSync, 3, 1, 2)
				r.expect(want...)
			})
		}
	}
}

// Without a third replica, a false epoch looks the same as a restored leader with a divergent tail.
func TestReplicaThatLosesToAnUnconfirmedEpochSetsItsRecordsAside(t *testing.T) {
	r := newReviewRig(t, "1")
	r.produce(plain("first", "1"))
	r.cut(2)
	r.produce(plain("second", "1"))
	r.cut(3)
	r.produce(plain("third", "1"))
	r.cut(1)
	r.corruptBatch(3, "second", func(b record.Batch) { b.SetLeaderEpoch(4) })
	r.startUntil(allInSync, 3, 1, 2)
	r.expectSalvage("1: second=1", "1: third=1")
}

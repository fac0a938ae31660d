package broker_test

import (
	"testing"

	"ringlog/internal/base/share"
	"ringlog/meta"
)

func TestRedriveMarksOutlastFailovers(t *testing.T) { failOverWithMarks(t, true, 1, "1-1#1") }

func TestRedriveMarksAreNotStoredUntilFinalized(t *testing.T) {
	failOverWithMarks(t, false, 2, "0-1#1")
}

func failOverWithMarks(t *testing.T, finalized bool, revived int, delivered string) {
	withQueue(t, nil, func(q queueRig) {
		if finalized {
			q.commit(meta.RaiseLevel{Level: meta.FeatureRedriveMarks.Level()})
		}
		redrive := func(want int) {
			q.Helper()
			done, err := q.nodes[3].RedriveWith(q.Context(), queueID, q.orders, share.Redrive{Offsets: []int64{0, 1}, Once: true})
			if q.check(err); done.Revived != want || done.Handled != 2 {
				q.Fatalf("%+v, want %d revived", done, want)
			}
		}
		w := q.worker(1)
		q.produce("a", "b")
		w.expect(0, "0-1#1")
		w.ack(0, 1, share.Reject)
		redrive(2)
		w.expect(0, "0-1#1")
		w.ack(0, 0, share.Accept)
		redrive(0) // the leader remembers at any level
		w.ack(1, 1, share.Reject)
		q.elect(meta.OffsetsTopic, 3) // which replays the stored records
		q.elect("orders", 2)
		redrive(revived)
		q.worker(2).expect(0, delivered)
	})
}

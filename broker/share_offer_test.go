package broker_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
)

// watchers are sessions that each watch once, oldest first.
type watchers struct {
	q       queueRig
	workers []worker
	offered atomic.Int32
}

func (q queueRig) watchers(count int) *watchers {
	all := &watchers{q: q}
	for range count {
		w := q.worker(1)
		all.workers = append(all.workers, w)
		go func() {
			records := w.Fetch(q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: 1, Watch: true, Wait: time.Hour})
			defer records.Release()
			if records.Offered {
				all.offered.Add(1)
			}
		}()
		settle()
	}
	return all
}

// expectOffers advances the clock, and checks how many watches have ended so far.
func (w *watchers) expectOffers(after time.Duration, want int32) {
	w.q.Helper()
	<-time.After(after)
	synctest.Wait()
	if got := w.offered.Load(); got != want {
		w.q.Fatalf("%d watches have got an offer, want %d", got, want)
	}
}

func TestOfferPassesToTheNextWatch(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		w := q.watchers(6)
		q.produce("a")
		w.expectOffers(10*time.Millisecond, 1)
		w.workers[0].DeclineOffer()
		w.expectOffers(0, 2)
		w.workers[1].Close()
		w.expectOffers(0, 3)
		w.expectOffers(110*time.Millisecond, 4) // the third does not respond
		w.workers[3].expect(0, "0-0#1")
		w.expectOffers(time.Second, 4)
		w.workers[3].ack(0, 0, share.Release)
		w.expectOffers(10*time.Millisecond, 5)
		w.workers[4].expect(0, "0-0#2")
		w.expectOffers(time.Duration(w.workers[4].LockMillis()+50)*time.Millisecond, 6)
	})
}

package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
)

// watchers starts sessions that each watch for one record, and returns those whose watch has found some.
func (q queueRig) watchers(count int) <-chan worker {
	offered := make(chan worker, count)
	for range count {
		w := q.worker(1)
		w.expect(0, "") // passes the session's barrier
		go func() {
			records := w.Fetch(q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: 1, Wait: time.Hour, Watch: true})
			if records.Release(); records.Offered {
				offered <- w
			}
		}()
		synctest.Wait()
	}
	return offered
}

func (q queueRig) wantOffers(offered <-chan worker, want int, when string) {
	q.Helper()
	if synctest.Wait(); len(offered) != want {
		q.Fatalf("%s, %d watches have ended, want %d", when, len(offered), want)
	}
}

// produceAndAwaitOffer returns at the moment at which the first watch ends.
func (q queueRig) produceAndAwaitOffer(offered <-chan worker, keys ...string) worker {
	q.nodes[1].send(keyed(keys...))
	return <-offered
}

func TestRecordsEndAsManyWatchesAsTheyNeed(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		offered := q.watchers(20)
		first := q.produceAndAwaitOffer(offered, "a", "b", "c")
		q.wantOffers(offered, 2, "besides the first")
		first.DeclineOffer()
		q.wantOffers(offered, 3, "after one declined")
		(<-offered).Close()
		q.wantOffers(offered, 3, "after one closed")
		(<-offered).expect(0, "0-2#1")
		settle()
		q.wantOffers(offered, 2, "after the records were taken")
	})
}

func TestFrozenWatchersDelayARecordLittle(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		offered := q.watchers(100)
		q.produceAndAwaitOffer(offered, "a")
		time.Sleep(time.Second)
		q.wantOffers(offered, 99, "after a second without a response")
	})
}

func TestBlockedKeysEndNoWatch(t *testing.T) {
	withQueue(t, []string{"ringlog.share.ordering=key"}, func(q queueRig) {
		w := q.worker(1)
		q.produce("a", "a", "a", "a")
		w.expect(time.Second, "0-0#1")
		offered := q.watchers(5)
		q.wantOffers(offered, 0, "while the key is locked")
		go w.ack(0, 0, share.Accept)
		next := <-offered
		q.wantOffers(offered, 0, "besides the first")
		next.expect(0, "1-1#1")
		settle()
	})
}

func TestWatchesGetWhatLockingFetchesLeave(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		offered := q.watchers(1)
		locked := make(chan string)
		w := q.worker(1)
		go func() { locked <- w.fetch(time.Hour) }()
		settle()
		q.nodes[1].send(keyed("a"))
		if got := <-locked; got != "0-0#1" {
			q.Fatalf("the waiting fetch got %q", got)
		}
		q.wantOffers(offered, 0, "after a locking fetch took the record")
		q.produceAndAwaitOffer(offered, "b").expect(0, "1-1#1")
	})
}

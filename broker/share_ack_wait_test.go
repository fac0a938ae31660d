package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
)

// The clock is simulated.
func TestFetchReturnsForAnAcknowledgementThatRecordsWaitFor(t *testing.T) {
	const wait, held = 5 * time.Second, 4 * time.Second
	for setting, want := range map[string]time.Duration{
		"share.delivery.count.limit=3": held / 4, "ringlog.share.ordering=key": held / 4, "share.partition.max.record.locks=100": held / 4,
		"share.delivery.count.limit=10": wait, // nothing is kept back
	} {
		withQueue(t, []string{setting}, func(q queueRig) {
			w := q.worker(1)
			q.produce(make([]string, 100)...)
			q.produce("")
			for range 2 {
				w.fetch(time.Second)
				w.ack(0, 0, share.Release)
			}
			w.fetch(time.Second)
			pass(held)
			for fetcher, want := range map[*broker.ShareSession]time.Duration{w.ShareSession: want, q.worker(1).ShareSession: wait} {
				go func() {
					began := time.Now()
					fetcher.Fetch(q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: 1, Wait: wait, BlocksAcks: true}).Release()
					if got := time.Since(began).Round(time.Second); got != want {
						q.Errorf("%s: waited %v, want %v", setting, got, want)
					}
				}()
			}
			pass(2 * wait)
		})
	}
}

package broker_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
	"ringlog/meta"
)

// postponeAll postpones the jobs that arrive within a second, the odd ones twice as long, and counts them.
func (w worker) postponeAll(delay time.Duration) (jobs int) {
	for {
		records := w.Fetch(w.q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{w.q.orders}, RecordsMax: 500, BytesMax: 1 << 20, Exact: true, Wait: time.Second})
		records.Release()
		if len(records.Parts) == 0 {
			return jobs
		}
		var acks []share.Ack
		for _, a := range records.Parts[0].Acquired {
			for offset := a.First; offset <= a.Last; offset++ {
				acks = append(acks, share.Ack{First: offset, Last: offset, Type: share.Postpone, DelayMillis: delay.Milliseconds() << (offset % 2)})
			}
		}
		w.q.check(records.Parts[0].Err)
		w.q.check(w.try(acks...))
		jobs += len(acks)
	}
}

func TestWaitingJobsSurviveAFailoverAndUseNoLocks(t *testing.T) {
	const jobs = 3000
	withQueue(t, nil, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.FeatureWaitingJobs.Level() - 1})
		q.produce(slices.Repeat([]string{"k"}, jobs)...)
		w := q.worker(1)
		if got := w.postponeAll(time.Minute); got != 2000 {
			t.Fatalf("before the finalization, %d jobs were postponed", got)
		}
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		if got := w.postponeAll(time.Minute); got != jobs-2000 {
			t.Fatalf("after the finalization, %d more jobs were postponed", got)
		}
		w.Close()
		q.elect("orders", 3)
		q.elect(meta.OffsetsTopic, 1)
		expectCounts := func(waiting, backedOff int64) {
			t.Helper()
			if p := q.describe(); p.Start != 0 || p.Waiting != waiting || p.BackedOff != backedOff {
				t.Fatalf("%+v, want %d waiting and %d backed off", p, waiting, backedOff)
			}
		}
		expectCounts(0, jobs)
		exported, err := q.nodes[2].Queues().Export(q.Context(), queueID, func(string) bool { return false })
		if ranges := exported[q.orders.Topic][0].Unfinished; err != nil || len(ranges) != jobs {
			t.Fatalf("a mirror gets %d ranges: %v", len(ranges), err)
		}
		<-time.After(90 * time.Second)
		expectCounts(jobs/2, jobs/2)
		w = q.worker(3)
		if got := w.postponeAll(time.Hour); got != jobs/2 {
			t.Fatalf("%d jobs were due", got)
		}
		if got := w.fetch(time.Minute); len(got) < 5 || got[:5] != "1-1#1" { // the timer wakes the fetch
			t.Fatalf("fetched %.40q", got)
		}
	})
}

func TestUndeliveredJobsKeepTheirAttempts(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.produce("a", "b")
		request := broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: 1, BytesMax: 1 << 20, Exact: true, Wait: time.Second}
		w := q.worker(1)
		w.Fetch(q.Context(), request).Release()
		withheld := w.Fetch(q.Context(), request)
		withheld.Withhold(&withheld.Parts[0], errors.New("access was revoked"))
		withheld.Release()
		unsent := w.Fetch(q.Context(), request)
		w.Close()
		unsent.Release()
		q.worker(1).expect(time.Second, "0-0#2 1-1#1") // only the first has reached the worker
	})
}

func TestPostponedJobWakesAWaitingFetch(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.produce("a")
		w := q.worker(1)
		for range 4 {
			w.expect(time.Second, "0-0#1")
			q.check(w.try(share.Ack{Type: share.Postpone, DelayMillis: 100}))
		}
	})
}

package clientsim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ringlog/broker"
	"ringlog/client"
	"ringlog/internal/base/pacing"
)

const queueGroup = "queue"

var errJobFailed = errors.New("the job failed")

// workerRole runs the records of eventsTopic as jobs. Each must succeed, or end in the queue's list of dead jobs.
func workerRole(p *process, name string) role {
	w, l := p.world, &p.world.ledger
	w.goals.add(consuming, func() (missing string) {
		isDead := w.deadJobs()
		l.locked(func() {
			if record := l.firstMissing(eventsTopic, func(log *partitionLog, s *stored) bool { return s.worked || isDead(log.Partition, s.offset) }); record != "" {
				missing = "no worker has finished " + record
			}
		})
		return missing
	})
	return func(a *actor) {
		for ; a.active(); pacing.Sleep(a.ctx, time.Second) {
			a.work()
		}
	}
}

func (w *world) deadJobs() func(partition int32, offset int64) bool {
	ranges := map[int32][][2]int64{}
	topic, _ := w.cluster.current().Topic(eventsTopic)
	for number := range int32(len(topic.Partitions)) {
		leader, _ := w.cluster.leaderOf(eventsTopic, number)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		list, _ := leader.Queues().DeadJobs(ctx, queueGroup, broker.SharePartition{Topic: topic.ID, Partition: number}, 0) // empty until the queue exists
		cancel()
		for _, dead := range list.Ranges {
			ranges[number] = append(ranges[number], [2]int64{dead.First, dead.Last})
		}
	}
	return func(partition int32, offset int64) bool {
		return slices.ContainsFunc(ranges[partition], func(r [2]int64) bool { return r[0] <= offset && offset <= r[1] })
	}
}

func (a *actor) work() {
	w, name, r := a.world, a.nextName(), a.dice
	config := client.WorkerConfig{
		Group: queueGroup, Topics: []string{eventsTopic}, Concurrency: pick(r, 1, 4, 16), Prefetch: pick(r, 0, 8), StopTimeout: pick(r, time.Second, 10*time.Second),
		OnError: func(err error) { w.logf("%s reports %.200v", name, err) },
	}
	var running atomic.Int64
	var lastReturned atomic.Pointer[time.Time]
	handler := func(ctx context.Context, job client.Job) error {
		defer running.Add(-1)
		defer func() { lastReturned.Store(new(time.Now())) }()
		if n := running.Add(1); n > int64(config.Concurrency) {
			w.failf("wrong result", "%s runs %d handlers with a Concurrency of %d", name, n, config.Concurrency)
		}
		return a.handle(ctx, name, job)
	}
	stopLimit := config.StopTimeout + a.config.RetryTimeout + a.config.BrokerTimeout
	b := bounds{limit: never, afterDeadline: stopLimit, afterCancel: stopLimit}
	if w.routine { // the brokers confirm its results at once
		b.afterDeadline, b.afterCancel = config.StopTimeout+closeGrace, config.StopTimeout+closeGrace
	}
	if r.chance(30) && !w.calm.Load() {
		b.deadline = r.between(0, 30*time.Second) + 1
	}
	w.logf("%s is a worker with concurrency %d and prefetch %d", name, config.Concurrency, config.Prefetch)
	_ = a.callWithin("Work", b, func(ctx context.Context) error {
		err := a.client.Work(ctx, config, handler)
		hung := running.Load() > 0 || lastReturned.Load() != nil && time.Since(*lastReturned.Load()) < stopLimit
		if errors.Is(err, client.ErrTimeout) && strings.Contains(err.Error(), "a handler has not returned") && hung {
			return nil
		}
		return err
	})
}

// handle runs on the worker's goroutines, so it has dice of its own.
func (a *actor) handle(ctx context.Context, name string, job client.Job) error {
	w := a.world
	received := w.ledger.receive(name, job.Record)
	if len(received) == 0 {
		return nil
	}
	r := w.dice(fmt.Sprint(name, " ", received[0].id, " ", job.Attempt))
	if r.chance(a.careless) && !w.calm.Load() && job.Attempt <= 2 {
		failure := pick(r, "fails", "retries", "postpones", "rejects", "panics", "hangs", "hangs", "is slow")
		w.logf("%s %s on record %d", name, failure, received[0].id)
		switch failure {
		case "fails":
			return errJobFailed
		case "retries":
			return client.RetryAfter(r.between(0, 10*time.Second), errJobFailed)
		case "postpones":
			return client.Postpone(r.between(time.Second, 10*time.Second))
		case "rejects":
			return client.Reject(errJobFailed)
		case "panics":
			panic(errJobFailed)
		case "hangs":
			<-time.After(hangMax - r.between(0, hangMax))
		case "is slow":
			if pacing.Sleep(ctx, hangMax) != nil {
				return context.Cause(ctx)
			}
		}
	}
	w.ledger.locked(func() { received[0].worked = true })
	return nil
}

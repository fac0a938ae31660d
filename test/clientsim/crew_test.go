package clientsim

// A crew is several workers that share one queue, while workers join, stop and crash. Their jobs take much longer than a
// round trip, and each has a script of results. The crew therefore knows at any time which jobs are available, which
// handlers are free, and which attempt each job must have. It has a topic of its own, and runs after the programs.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"ringlog/client"
	"ringlog/internal/base/pacing"
)

const (
	crewTopic = "jobs"
	crewGroup = "crew"
	// handOverTime is how long a job may be available while a handler is free.
	handOverTime = 2 * time.Second
	// sleepers is more than the record locks of a partition.
	sleepers = 2100
)

// step is one run of a job.
type step struct {
	takes, delay time.Duration
	result       error
	fails        bool
}

// crewJob is guarded by crew.mu.
type crewJob struct {
	script   []step // what is left of it; the last step ends the job
	failures int
	// due is when it is available, and zero until it is stored.
	due time.Time
	// notBefore is the end of a back-off that a crash has certainly caused.
	notBefore time.Time
	runner    *hand
}

// hand is a worker of a crew. What can change is guarded by crew.mu.
type hand struct {
	name   string
	config client.WorkerConfig
	host   *host
	stop   context.CancelFunc

	running int
	// freeSince is when it last got a free handler.
	freeSince               time.Time
	stopped, crashed, ended bool
}

type crew struct {
	world   *world
	dice    dice
	workers sync.WaitGroup

	mu      sync.Mutex
	jobs    []*crewJob
	hands   []*hand
	crashes int
}

// runCrew REQUIRES a routine seed.
func (w *world) runCrew() {
	c := &crew{world: w, dice: w.dice("crew")}
	partitions := pick(c.dice, 1, 4, 6)
	w.cluster.createTopic(crewTopic, partitions)
	w.awaitReplicas()
	w.asNewProcess("submitter", [2]link{}, func(a *actor) {
		producer, err := a.client.NewProducer(a.ctx, client.ProducerConfig{ManualPartition: true})
		w.must(err)
		defer func() { w.must(producer.Close(a.ctx)) }()
		defer c.dismiss()
		c.hire()
		if c.dice.chance(10) {
			c.submit(producer, sleepers, 1, func() []step { return []step{{delay: never, result: client.Postpone(never)}, {}} })
			w.await(time.Now().Add(recoveryTime), c.unfinished)
		}
		for range 4 + c.dice.IntN(8) {
			switch pick(c.dice, "submit", "submit", "hire", "hire", "stop", "crash") {
			case "submit":
				c.submit(producer, 1+c.dice.IntN(8), pick(c.dice, 1, partitions), c.newScript)
			case "hire":
				c.hire()
			case "stop":
				c.remove(false)
			case "crash":
				c.remove(true)
			}
			c.watch(c.dice.between(0, 15*time.Second))
		}
		c.hire()
		c.hire()
		for deadline := time.Now().Add(time.Hour); c.unfinished() != ""; c.watch(5 * time.Second) {
			if time.Now().After(deadline) {
				w.failf("stuck", "%s", c.unfinished())
				return
			}
		}
	})
}

// newScript has more postponements than a job has attempts, but so few failures that no crash leads to a last attempt.
func (c *crew) newScript() (script []step) {
	r := c.dice
	for range pick(r, 0, 0, 0, 1, 7) {
		delay := pick(r, -time.Second, 0, time.Second, 10*time.Second)
		script = append(script, step{delay: max(delay, 0), result: client.Postpone(delay)})
	}
	for range pick(r, 0, 0, 1, 2) {
		delay := r.between(time.Millisecond, 10*time.Second).Truncate(time.Millisecond)
		script = append(script, step{delay: delay, result: client.RetryAfter(delay, pick(r, errJobFailed, nil, errors.New("\xff\x00"))), fails: true})
	}
	r.Shuffle(len(script), func(i, j int) { script[i], script[j] = script[j], script[i] })
	return append(script, step{takes: r.between(5*time.Second, 20*time.Second), result: pick(r, nil, nil, nil, client.Reject(nil))})
}

// submit spreads count jobs over the first partitions.
func (c *crew) submit(producer *client.Producer, count, partitions int, newScript func() []step) {
	ctx := context.Background()
	for range count {
		job := &crewJob{script: newScript()}
		c.mu.Lock()
		record := client.Record{Topic: crewTopic, Partition: c.dice.Int32N(int32(partitions)), Value: strconv.AppendInt(nil, int64(len(c.jobs)), 10)}
		c.jobs = append(c.jobs, job)
		c.mu.Unlock()
		c.world.must(producer.ProduceAsync(ctx, record, nil))
	}
	c.world.must(producer.Flush(ctx))
	c.world.logf("crew: %d jobs are stored in %d partitions", count, partitions)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, job := range c.jobs {
		if job.due.IsZero() {
			job.due = time.Now()
		}
	}
}

func (c *crew) hire() {
	w, r := c.world, c.dice
	h := &hand{name: fmt.Sprint("hand", len(c.hands)+1), config: client.WorkerConfig{
		Group: crewGroup, Topics: []string{crewTopic}, Concurrency: pick(r, 1, 1, 2, 4), Prefetch: pick(r, 0, 0, 0, 3), StopTimeout: pick(r, time.Second, 30*time.Second),
	}}
	h.config.OnError = func(err error) { w.logf("%s reports %.200v", h.name, err) }
	ctx, stop := context.WithCancel(context.Background())
	dialed, isDialed := context.WithCancel(context.Background())
	c.workers.Go(func() {
		defer isDialed()
		w.asNewProcess(h.name, [2]link{}, func(a *actor) {
			h.host, h.stop, h.freeSince = a.host, stop, time.Now()
			isDialed()
			err := a.client.Work(ctx, h.config, func(ctx context.Context, job client.Job) error { return c.handle(ctx, h, job) })
			c.mu.Lock()
			defer c.mu.Unlock()
			h.ended = true
			if err != nil && !h.crashed {
				w.failf("needless error", "Work of %s: %v", h.name, err)
			}
		})
	})
	<-dialed.Done()
	latency := pick(r, 50*time.Microsecond, time.Millisecond, 30*time.Millisecond)
	h.host.change(func() {
		for i := range h.host.routes {
			h.host.routes[i].latency = latency
		}
	})
	w.logf("crew: %s has concurrency %d, prefetch %d and latency %v", h.name, h.config.Concurrency, h.config.Prefetch, latency)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hands = append(c.hands, h)
}

// remove stops a worker in order, or breaks its connections for good.
func (c *crew) remove(crash bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := pick(c.dice, c.hands...)
	if h.stopped || crash && c.crashes > 0 {
		return
	}
	c.world.logf("crew: %s stops; crash: %v", h.name, crash)
	h.stopped, h.crashed = true, crash
	if crash {
		c.crashes++
		h.host.change(func() {
			for i := range h.host.routes {
				h.host.routes[i].disturb("refused", +1, 0)
			}
		})
		h.host.resetAll()
		for _, job := range c.jobs {
			job.noteCrash(h)
		}
	}
	c.noteRelease(h)
	h.stop()
}

// noteCrash expects a job at once if this is its first failure, and otherwise after the default back-off. A job that
// nobody runs may have been locked by h too. REQUIRES: crew.mu.
func (job *crewJob) noteCrash(h *hand) {
	due := time.Now()
	if job.failures > 0 {
		due = due.Add(time.Second << job.failures)
	}
	switch {
	case job.runner == h:
		job.runner, job.due, job.notBefore = nil, due, due
	case job.runner == nil && job.failures > 0 && job.due.Before(due):
		job.due = due
	}
}

// noteRelease restarts the wait of all handlers, because the jobs that h has prefetched are only now available. REQUIRES: c.mu.
func (c *crew) noteRelease(h *hand) {
	if h.config.Prefetch > 0 {
		for _, other := range c.hands {
			other.freeSince = time.Now()
		}
	}
}

func (c *crew) dismiss() {
	for _, h := range c.hands {
		h.stop()
	}
	c.workers.Wait()
}

func (c *crew) handle(ctx context.Context, h *hand, delivered client.Job) error {
	number, err := strconv.Atoi(string(delivered.Value))
	c.world.must(err)
	job, s, runs := c.begin(h, number, delivered.Attempt)
	if !runs {
		return nil
	}
	completed := s.takes == 0 || pacing.Sleep(ctx, s.takes) == nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.running == h.config.Concurrency {
		h.freeSince = time.Now()
	}
	h.running--
	if h.crashed {
		return nil
	}
	job.runner, job.due = nil, time.Now()
	if !completed { // StopTimeout has run out, which is no failure of the job
		c.noteRelease(h)
		return ctx.Err()
	}
	job.script, job.due = job.script[1:], job.due.Add(s.delay)
	if s.fails {
		job.failures++
	}
	return s.result
}

// begin checks a delivery. A crash may have cost any job an attempt, or its last result.
func (c *crew) begin(h *hand, number, attempt int) (_ *crewJob, _ step, runs bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w, job := c.world, c.jobs[number]
	if len(c.jobs) < sleepers || number >= sleepers {
		w.logf("crew: %s gets attempt %d of job %d", h.name, attempt, number)
	}
	switch {
	case h.crashed:
		return nil, step{}, false
	case job.runner != nil:
		w.failf("two workers", "%s got job %d while %s was running it", h.name, number, job.runner.name)
		return nil, step{}, false
	case len(job.script) == 0:
		if c.crashes == 0 {
			w.failf("repeated", "%s got job %d, which was finished", h.name, number)
		}
		return nil, step{}, false
	case attempt <= job.failures || attempt > 1+job.failures+c.crashes:
		w.failf("attempts", "job %d runs as attempt %d after %d failures and %d crashes", number, attempt, job.failures, c.crashes)
	case time.Until(job.notBefore) > time.Millisecond:
		w.failf("early job", "job %d runs %v before the end of its back-off after a crash", number, time.Until(job.notBefore))
	case time.Until(job.due) > time.Millisecond && c.crashes == 0:
		w.failf("early job", "job %d runs %v early", number, time.Until(job.due))
	}
	job.runner = h
	h.running++
	return job, job.script[0], true
}

// watch lets time pass, and checks that no handler is free while more jobs are available than the others may prefetch.
func (c *crew) watch(length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); <-time.After(500 * time.Millisecond) {
		c.mu.Lock()
		var available []int
		for number, job := range c.jobs {
			if len(job.script) > 0 && job.runner == nil && time.Since(job.due) > handOverTime {
				available = append(available, number)
			}
		}
		var free *hand
		prefetched := 0
		for _, h := range c.hands {
			if !h.stopped && h.running < h.config.Concurrency && time.Since(h.freeSince) > handOverTime {
				free = h
			} else if !h.crashed && !h.ended {
				prefetched += h.config.Prefetch
			}
		}
		if free != nil && len(available) > prefetched {
			c.world.failf("idle worker", "%s has a free handler, and the jobs %v are available, of which %d may be prefetched", free.name, available, prefetched)
		}
		c.mu.Unlock()
	}
}

// unfinished describes a job that has neither ended nor been postponed for good, or returns "".
func (c *crew) unfinished() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	number := slices.IndexFunc(c.jobs, func(job *crewJob) bool { return len(job.script) > 0 && time.Until(job.due) < never/2 })
	if number < 0 {
		return ""
	}
	return fmt.Sprintf("job %d of the crew is not finished", number)
}

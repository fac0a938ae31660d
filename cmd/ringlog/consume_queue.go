package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/client"
	"ringlog/group/share"
	"ringlog/internal/base/hostport"
	"ringlog/internal/base/seek"
	"ringlog/internal/nativewire"
	"ringlog/meta"
)

const (
	// queueRecordsMax is how many records consume --queue locks at a time.
	queueRecordsMax = 500
	// queueIdleCheck is how long it waits for records before it checks whether the queue is drained.
	queueIdleCheck = 250 * time.Millisecond
	// queueFetchWait is short, because the client sends one fetch at a time, and an idle broker delays the others.
	queueFetchWait = 50 * time.Millisecond
	// queueSilenceMax is how long a poll waits for a leader's response before it counts as idle.
	queueSilenceMax = 5 * time.Second
	// queueCheckRatio is how much longer a busy worker works than it checks its topics, which matters on a slow link.
	queueCheckRatio = 30
	// queueRefusalGap is above the Kafka client's longest back-off, so two errors that are further apart are unrelated.
	queueRefusalGap = 10 * time.Second
)

// errOutputBlocked ends a run whose handler is still printing. The state of the run belongs to that handler.
var errOutputBlocked = errors.New("writing records: the output is blocked, so the record goes back to the queue")

// runQueue is `ringlog consume --queue`. A record gets its verdict only after it was delivered.
func (c *consumeRun) runQueue(ctx context.Context, topics []string, until seek.Position) error {
	switch {
	case c.group != "" || len(c.partitions) > 0:
		return usageErrorf("--queue cannot be used with --group or --partition")
	case c.fromGiven || c.isolationGiven:
		return &failure{exitUsage, errors.New("--from and --isolation do not apply to a queue, whose workers share one position"),
			"move it with ringlog queue reset, or set share.auto.offset.reset or share.isolation.level with ringlog config set group"}
	case c.until != "" && (until.Kind != seek.End || !c.useKafka()):
		return usageErrorf("with --queue, --until takes only end, and needs --protocol kafka")
	case c.useKafka():
		known, err := c.checkQueue(ctx, topics)
		if err != nil {
			return err
		}
		return c.workAfterTrial(func() error { return c.workOverKafka(ctx, known) })
	}
	return explainNative(c.workAfterTrial(func() error { return c.workNatively(ctx, topics) }))
}

// workAfterTrial gives a pipe one job at a time until its reader has proved fast. A slow reader would keep its jobs
// from other workers. Neither client can change its limit, so work joins the queue again after the trial.
func (c *consumeRun) workAfterTrial(work func() error) error {
	c.trial = c.pipe != nil
	err := work()
	if err == nil && c.trialPassed() && !c.stopped() {
		c.trial = false
		err = work()
	}
	return cmp.Or(err, c.doubt)
}

func (c *consumeRun) trialPassed() bool { return c.trial && c.pipe.pace.fast }

// wanted is how many more records may be locked.
func (c *consumeRun) wanted() int {
	switch {
	case c.stopped() || c.trialPassed():
		return 0
	case c.trial || c.runner != nil:
		return 1
	case c.count == 0:
		return queueRecordsMax
	}
	return int(min(c.count-c.printed, queueRecordsMax))
}

func (c *consumeRun) workOverKafka(ctx context.Context, known kadm.TopicDetails) (err error) {
	leaders, err := c.openLeaders()
	if err != nil {
		return err
	}
	defer leaders.close()
	var failed failedAcks
	// No fetch runs ahead of a poll: its locks could not be renewed.
	c.client, err = c.app.connect(ctx, kgo.ShareGroup(c.queue), kgo.ConsumeTopics(known.Names()...), kgo.ShareMaxRecords(int32(c.wanted())), kgo.ShareMaxRecordsStrict(),
		kgo.MaxConcurrentFetches(0), kgo.KeepRetryableFetchErrors(), kgo.FetchMaxWait(queueFetchWait), kgo.ShareAckCallback(failed.note), kgo.WithHooks(leaders, c.stallHook()))
	if err != nil {
		return err
	}
	leaders.worker = c.client
	defer func() {
		if _, undecoded := errors.AsType[undecodedJobs](err); !undecoded { // their release is a failure, and may still be unsent
			c.spareUnpolled(ctx, known)
		}
		c.client.Close()
	}()
	for done, checkAt := false, time.Now().Add(topicCheckInterval); !done && err == nil; {
		var records []*kgo.Record
		if records, err = c.pollQueue(ctx, leaders); len(records) > 0 {
			leaders.busy.Store(true)
			leaders.pauseEmpty(ctx, known, records[0])
			c.warnOfFailedAcks(&failed, nil) // an earlier failure says nothing about the new locks
			err = cmp.Or(c.workAndAck(ctx, known, records, &failed), err)
			leaders.busy.Store(false)
		}
		if err == nil && (len(records) == 0 || time.Now().After(checkAt) && c.wanted() > 0) {
			began := time.Now()
			err = c.followTopics(ctx, known)
			checkAt = began.Add(min(max(topicCheckInterval, queueCheckRatio*time.Since(began)), queueCheckRatio*time.Second))
			leaders.follow(known)
		}
		if err == nil && len(records) == 0 {
			done, err = c.drained(ctx, known)
		}
		c.warnOfFailedAcks(&failed, records)
		if done && c.ack == ackAccept {
			c.doubt = nil // a drained queue delivers nothing again
		}
		done = done || c.wanted() == 0
	}
	return err
}

func (c *consumeRun) warnOfFailedAcks(failed *failedAcks, jobs []*kgo.Record) {
	if lost := failed.take(jobs); lost != nil {
		c.doubt = c.unconfirmed(lost)
		fmt.Fprintf(c.app.errorOutput, "warning: %v\n", c.doubt)
	}
}

func (c *consumeRun) openLeaders() (*queueLeaders, error) {
	addresses, err := c.app.parseAddresses("--brokers", hostport.KafkaPort, c.app.brokers)
	if err != nil {
		return nil, err
	}
	watcher, err := c.app.openClient(addresses)
	if err != nil {
		return nil, err
	}
	return newQueueLeaders(c.queue, watcher), nil
}

// unconfirmed REQUIRES: cause names the jobs.
func (c *consumeRun) unconfirmed(cause error) error {
	if c.runner != nil {
		return fmt.Errorf("queue %q did not confirm the result of a job, so it may run again: %w", c.queue, cause)
	}
	return fmt.Errorf("queue %q did not confirm printed records, so they may be delivered again: %w", c.queue, cause)
}

// followTopics updates known, and subscribes again to a topic that was deleted and created again. The client would
// keep asking for the old one.
func (c *consumeRun) followTopics(ctx context.Context, known kadm.TopicDetails) error {
	admin := kadm.NewClient(c.client)
	current, _ := admin.ListTopicsWithInternal(ctx, known.Names()...) // the next call tries again
	for name, topic := range current {
		switch before := known[name]; {
		case isMissing(topic.Err) && c.until != "":
			return topicFailure(ctx, admin, name, topic.Err)
		case isMissing(topic.Err) && before.Err == nil:
			c.warnOfDeletion(name)
		case topic.Err != nil:
			continue
		case topic.ID != before.ID:
			c.client.PurgeTopicsFromClient(name)
			c.client.AddConsumeTopics(name)
		}
		known[name] = topic
	}
	return nil
}

func (c *consumeRun) warnOfDeletion(topic string) {
	fmt.Fprintf(c.app.errorOutput, "warning: topic %s was deleted; waiting for it to be created again\n", topic)
}

// checkQueue returns the metadata of the topics.
func (c *consumeRun) checkQueue(ctx context.Context, topics []string) (known kadm.TopicDetails, err error) {
	err = c.app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
		if reason := clusterstatus.ExplainPending(ctx, client, meta.FeatureQueues); reason != "" {
			return &failure{code: exitRefused, cause: errors.New(reason)}
		}
		if known, err = admin.ListTopicsWithInternal(ctx, topics...); err != nil {
			return fmt.Errorf("fetching topic metadata: %w", err)
		}
		for _, topic := range topics {
			if err := known[topic].Err; err != nil {
				return topicFailure(ctx, admin, topic, err)
			}
		}
		listed, _ := admin.ListGroups(ctx) // joining reports what this misses
		if g, exists := listed[c.queue]; exists && !isQueue(g) {
			return notAQueue(c.queue)
		}
		c.warnOfSettings(ctx, client, topics)
		c.fixQueueEnds(ctx, admin, topics)
		return nil
	})
	return known, err
}

// pollQueue does not mistake a slow link for an idle queue, whose checks would hold up the job that is on its way.
func (c *consumeRun) pollQueue(ctx context.Context, leaders *queueLeaders) ([]*kgo.Record, error) {
	before, _ := leaders.progress()
	for began := time.Now(); ; {
		records, err := c.pollQueueOnce(ctx)
		responses, fetching := leaders.progress()
		if len(records) > 0 || err != nil || responses > before || !fetching || time.Since(began) > queueSilenceMax {
			return records, err
		}
	}
}

func (c *consumeRun) pollQueueOnce(ctx context.Context) ([]*kgo.Record, error) {
	polling, cancel := context.WithTimeout(ctx, 2*queueIdleCheck)
	defer cancel()
	fetches := c.client.PollRecords(polling, c.wanted())
	if err := cmp.Or(c.judgeQueue(fetches), c.checkStall(fetches.NumRecords() == 0)); err != nil {
		return fetches.Records(), err
	}
	if fetches.NumRecords() == 0 {
		<-polling.Done() // a deleted topic fails every poll at once
	}
	return fetches.Records(), ctx.Err()
}

// undecodedJobs is the Kafka client's error for a batch that it has released.
type undecodedJobs struct{ error }

// judgeQueue is poller.judge for a queue. Errors that may pass get a warning after --timeout, or fail a run with an end.
func (c *consumeRun) judgeQueue(fetches kgo.Fetches) error {
	var passing error
	for _, failed := range fetches.Errors() {
		_, refused := errors.AsType[*kerr.Error](failed.Err)
		where := fmt.Sprintf("queue %q: reading %s, partition %d", c.queue, failed.Topic, failed.Partition)
		switch {
		case errors.Is(failed.Err, kerr.CorruptMessage):
			return &failure{exitDamaged, fmt.Errorf("%s: the next job is corrupt, so the broker does not serve it", where),
				"the broker repairs it if another copy is intact; for the offsets and the remedy: ringlog cluster status"}
		case refused && !kerr.IsRetriable(failed.Err):
			return fmt.Errorf("queue %q: %w", c.queue, failed.Err)
		case failed.Partition < 0 || failed.Topic == "": // of the poll itself, or of a heartbeat that the client repeats
		case !refused:
			return undecodedJobs{fmt.Errorf("%s: cannot decode a batch of jobs: %w", where, failed.Err)}
		case !errors.Is(failed.Err, kerr.UnknownTopicID) && !isMissing(failed.Err): // see followTopics
			passing = fmt.Errorf("%s: %w", where, failed.Err)
		}
	}
	switch now := time.Now(); {
	case fetches.NumRecords() > 0:
		c.refusedSince = time.Time{}
	case passing == nil:
	case c.refusedSince.IsZero() || now.Sub(c.refusedLast) > queueRefusalGap:
		c.refusedSince, c.refusedLast = now, now
	case now.Sub(c.refusedSince) < c.app.timeout:
		c.refusedLast = now
	case c.hasEnd:
		return passing
	default:
		c.refusedSince = time.Time{}
		fmt.Fprintf(c.app.errorOutput, "warning: %v; still trying\n", passing)
	}
	return nil
}

// workAndAck renews the locks of the records that are not finished yet.
//
// The Kafka client repeats a renewal that the leader has turned away for the moment, for as long as the lock lasts, so
// neither that nor a slow response counts as a lost lock. It reports a failure only if the leader has refused the
// renewal, or if the share session has ended, without which the job can be neither renewed nor finished.
func (c *consumeRun) workAndAck(ctx context.Context, known kadm.TopicDetails, records []*kgo.Record, failed *failedAcks) error {
	locked, loseLock := context.WithCancelCause(context.WithoutCancel(ctx))
	defer loseLock(nil)
	verdicts, err := c.work(ctx, locked, records, int(records[0].DeliveryCount()), func(soFar []verdict) {
		_ = c.acknowledge(ctx, known, records, soFar) // the last call reports a failure
		if cause := failed.causeFor(records[0]); cause != nil {
			loseLock(cause)
		}
	})
	lost := c.acknowledge(ctx, known, records, verdicts)
	if verdicts[0].lockLost {
		_ = failed.take(records) // the runner has reported it
	} else if lost != nil && err == nil {
		return c.unconfirmed(fmt.Errorf("%s: %w", nameJobs(records), lost))
	}
	return err
}

// work prints jobs or runs the command of --exec, and returns a verdict for each, also with an error. Meanwhile it
// passes the verdicts so far to progress, about once a second, with renewals for the others.
// REQUIRES: with --exec there is one job, which is on that attempt, and locked ends when its lock is lost.
func (c *consumeRun) work(ctx, locked context.Context, jobs []*kgo.Record, attempt int, progress func([]verdict)) ([]verdict, error) {
	after := func(delivered int, others verdict) []verdict {
		return append(slices.Repeat([]verdict{jobVerdicts[c.ack]}, delivered), slices.Repeat([]verdict{others}, len(jobs)-delivered)...)
	}
	renewal := verdict{kind: share.Renew}
	delivered, err := c.deliver(ctx, jobs, func(delivered int) { progress(after(delivered, renewal)) })
	verdicts := after(delivered, givenBack)
	switch {
	case delivered == len(jobs) && c.runner != nil:
		verdicts[0], err = c.runner.run(ctx, locked, jobs[0], attempt, func() { progress(after(0, renewal)) })
	case delivered == len(jobs):
	case err == nil && c.haltedByRecord:
		verdicts[delivered] = verdict{kind: share.Release, reason: c.halted.Error()}
	case errors.Is(err, errReaderExited) && c.pipe.cutShort && (ctx.Err() == nil || context.Cause(ctx) == errReaderExited): // the job may have crashed it
		verdicts[delivered] = verdict{kind: share.Release, reason: "the reader of ringlog consume exited in the middle of the job"}
	}
	return verdicts, err
}

// workerGivesUp reports whether a run with an end stops at an error that the native worker would retry forever. The
// worker reports those once they have lasted for --timeout, or at once for a storage error.
func (c *consumeRun) workerGivesUp(err error, idleSince *time.Time) bool {
	code, _ := errors.AsType[nativewire.Code](err)
	_, ofJob := errors.AsType[*client.JobError](err)
	return c.hasEnd && code.Retriable() && !ofJob && idleSince != nil && time.Since(*idleSince) >= c.app.timeout
}

func (c *consumeRun) workNatively(ctx context.Context, topics []string) error {
	cluster, err := c.app.dialNative(ctx, c.protocolFlags)
	if err != nil {
		return err
	}
	defer cluster.Close()
	working, stop := context.WithCancel(ctx)
	defer stop()
	var printing sync.Mutex // guards failed and the state of the run, because Work may return before its handler
	var warning sync.Mutex  // guards rejected, doubt and reportedLoss
	var failed, rejected, doubt error
	var reportedLoss jobPosition // the job whose lost lock the runner has just reported
	// idleSince is nil during a job.
	var idleSince atomic.Pointer[time.Time]
	idleSince.Store(new(time.Now()))
	config := client.WorkerConfig{Group: c.queue, Topics: topics, OnError: func(err error) {
		warning.Lock()
		defer warning.Unlock()
		if job, ok := errors.AsType[*client.JobError](err); ok && errors.Is(job, client.ErrUnconfirmed) {
			if reportedLoss == (jobPosition{job.Topic, job.Partition, job.Offset}) {
				reportedLoss = jobPosition{}
				return
			}
			doubt = c.unconfirmed(job)
		} else if errors.Is(err, client.ErrAuthentication) && working.Err() == nil { // the worker would retry forever
			rejected = client.ErrAuthentication
			stop()
		} else if errors.Is(err, client.ErrCorrupt) {
			rejected = cmp.Or(rejected, err)
			stop()
			return
		} else if working.Err() == nil && c.workerGivesUp(err, idleSince.Load()) {
			rejected = c.gaveUp(err)
			stop()
			return
		}
		fmt.Fprintf(c.app.errorOutput, "warning: %s\n", escapeControls(err.Error()))
	}}
	var watchers sync.WaitGroup
	for _, topic := range topics {
		watchers.Go(func() {
			reportDeletions(working, describeNatively(cluster), topic, func() {
				warning.Lock()
				defer warning.Unlock()
				c.warnOfDeletion(topic)
			})
		})
	}
	config.Prefetch = max(c.wanted()-1, 0)
	if c.runner != nil {
		config.StopTimeout = 2 * (execStopGrace + execKillGrace) // the runner ends the command before that
	}
	if c.sync != nil { // once per batch of results, and not for each job
		config.Flush, c.sync = c.sync, nil
	}
	var out kgo.Record
	err = cluster.Work(working, config, func(locked context.Context, job client.Job) error {
		printing.Lock()
		defer printing.Unlock()
		idleSince.Store(nil)
		defer func() { idleSince.Store(new(time.Now())) }()
		if failed != nil || c.stopped() {
			return givenBack.native()
		}
		var verdicts []verdict
		verdicts, failed = c.work(ctx, locked, []*kgo.Record{toKafkaRecord(job.Record, &out)}, job.Attempt, func([]verdict) {}) // the worker renews the locks
		if verdicts[0].lockLost {
			warning.Lock()
			reportedLoss = jobPosition{job.Topic, job.Partition, job.Offset}
			warning.Unlock()
		}
		if failed != nil || c.wanted() == 0 {
			stop()
		}
		return verdicts[0].native()
	})
	stop()
	watchers.Wait()
	if !printing.TryLock() { // and it stays locked, so that no handler can begin to print
		return errOutputBlocked
	}
	warning.Lock()
	defer warning.Unlock()
	c.doubt = cmp.Or(doubt, c.doubt)
	return cmp.Or(failed, rejected, err, ctx.Err())
}

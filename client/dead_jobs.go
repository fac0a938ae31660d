package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"ringlog/group/redrive"
	"ringlog/group/share"
	wire "ringlog/internal/nativewire"
)

// ErrQueueFull means that a re-drive has stopped because the queue's workers did not make room within
// Config.RetryTimeout. The remaining jobs are still dead.
var ErrQueueFull = redrive.ErrQueueFull

// DeadJob is a job that a worker has rejected, or that has run out of attempts. Its record is still in the log.
type DeadJob struct {
	TopicPartition
	Offset int64
	// Attempts is how often it was delivered.
	Attempts int
	// Cause is "rejected" or "exhausted". It is "mixed" if the queue had too many dead jobs to list them exactly, and the
	// job may then have been accepted.
	Cause string
	// Reason is the start of the handler's error, or says that the worker crashed or the lock expired. The queue drops
	// the oldest reasons when it has too many.
	Reason string

	// topicID keeps a re-drive from a later topic of the same name.
	topicID [16]byte
}

// String returns the job's position and why it is dead.
func (j DeadJob) String() string {
	text := fmt.Sprintf("%s offset %d: %s at attempt %d", j.TopicPartition, j.Offset, j.Cause, j.Attempts)
	if j.Reason != "" {
		text += fmt.Sprintf(": %q", j.Reason)
	}
	return text
}

// RedriveOutcome is what a re-drive has done with one job.
type RedriveOutcome string

// The outcomes of a re-drive.
const (
	// Redriven jobs are available to the queue's workers again.
	Redriven = RedriveOutcome(share.OutcomeRedriven)
	// NotDead jobs are unfinished or done, for example after another re-drive, or belong to a topic that was deleted.
	NotDead = RedriveOutcome(share.OutcomeNotDead)
	// NoSuchJob is for an offset at or beyond the end of its partition, or a topic that the queue does not read. Redrive
	// then returns ErrInvalidRequest.
	NoSuchJob = RedriveOutcome(share.OutcomeNoSuchJob)
	// RecordRemoved jobs have lost their record, for example to retention.
	RecordRemoved = RedriveOutcome(share.OutcomeRemoved)
	// NotReached jobs are unchanged, because the re-drive failed first.
	NotReached = RedriveOutcome(share.OutcomeNotReached)
	// PerhapsRedriven jobs were in a request whose result is not known. Repeating the re-drive is safe.
	PerhapsRedriven = RedriveOutcome(share.OutcomeUnknown)
)

// DeadJobs yields the dead jobs of a queue, ordered by topic, partition and offset. An error ends the sequence; it is
// ErrUnknownGroup if there is no such queue. The loop may re-drive the jobs that it gets.
func (c *Client) DeadJobs(ctx context.Context, queue string) iter.Seq2[DeadJob, error] {
	return func(yield func(DeadJob, error) bool) {
		q, err := c.openDeadJobs(ctx, queue)
		if err == nil {
			err = q.each(ctx, func(job DeadJob) bool { return yield(job, nil) })
		}
		if err != nil {
			yield(DeadJob{}, fmt.Errorf("cannot list the dead jobs of queue %.300q: %w", queue, err))
		}
	}
}

// Redrive makes dead jobs available to their queue again, starting at attempt 1. Only their topic, partition and offset
// need to be set. It returns the outcome of each job, also with an error. A job that is not dead is left alone and is no
// error, so the call can be repeated. While the queue has no room, it waits for the workers.
func (c *Client) Redrive(ctx context.Context, queue string, jobs ...DeadJob) ([]RedriveOutcome, error) {
	selection := make(redrive.Selection, len(jobs))
	for i, job := range jobs {
		selection[i] = share.Source{Topic: job.Topic, Partition: job.Partition, Offset: job.Offset}
		if job.topicID != [16]byte{} {
			selection[i].TopicID = string(job.topicID[:])
		}
	}
	run := c.newRedrive(queue)
	q, err := c.openDeadJobs(ctx, queue)
	if err == nil {
		err = q.selectPartitions(ctx, jobs)
	}
	if err == nil {
		err = run.RunKept(ctx, q, q.partitions, selection)
	}
	if err == nil {
		err = q.checkJobs(ctx, run, selection)
	}
	outcomes := make([]RedriveOutcome, len(jobs))
	for i, result := range run.Results(selection) {
		outcomes[i] = RedriveOutcome(result.Outcome)
	}
	if err == nil && slices.Contains(outcomes, NotDead) { // its dead letter may know better
		err = q.checkListed()
	}
	if err != nil {
		err = fmt.Errorf("cannot re-drive the jobs of queue %.300q: %w", queue, err)
	}
	return outcomes, err
}

// RedriveAll is Redrive for all dead jobs of a queue. It returns how many it has re-driven, also with an error. A job
// that dies again meanwhile is left for the next call.
func (c *Client) RedriveAll(ctx context.Context, queue string) (int64, error) {
	run := c.newRedrive(queue)
	q, err := c.openDeadJobs(ctx, queue)
	if err == nil {
		err = cmp.Or(run.RunKept(ctx, q, q.partitions, nil), q.checkListed())
	}
	if err != nil {
		err = fmt.Errorf("cannot re-drive all jobs of queue %.300q: %w", queue, err)
	}
	return run.Redriven, err
}

func (c *Client) newRedrive(queue string) *redrive.Job {
	return &redrive.Job{Group: queue, Execute: true, Patience: c.config.RetryTimeout}
}

// deadJobs is a queue for the duration of one call. It implements redrive.Keeper, and retries each request itself.
type deadJobs struct {
	client     *Client
	queue      string
	partitions []redrive.SourcePartition
	topicIDs   map[string][16]byte
	// unlisted counts, by partition, the dead jobs that only the dead-letter topic knows.
	unlisted map[TopicPartition]int64
	// reads has the topics that the queue reads.
	reads map[string]bool
}

// openDeadJobs finds the partitions that may have dead jobs.
func (c *Client) openDeadJobs(ctx context.Context, queue string) (*deadJobs, error) {
	if queue == "" || len(queue) > wire.StringBytesMax {
		return nil, fmt.Errorf("%w: the name of a queue must have 1 to %d bytes", ErrInvalidRequest, wire.StringBytesMax)
	}
	var counts wire.DeadCounts
	if err := c.callAny(ctx, wire.KindCountDead, &wire.CountDead{Group: queue}, &counts); err != nil {
		return nil, explainUnsupported(err)
	}
	if counts.IsQueue == 0 {
		return nil, ErrUnknownGroup
	}
	q := &deadJobs{client: c, queue: queue, topicIDs: map[string][16]byte{}, unlisted: map[TopicPartition]int64{}, reads: map[string]bool{}}
	for _, p := range counts.Partitions {
		q.add(p.Topic, p.Partition)
		q.reads[p.Topic] = true
		q.unlisted[TopicPartition{p.Topic, p.Partition.Number}] = p.Unlisted
	}
	return q, nil
}

func (q *deadJobs) add(topic string, p wire.Partition) {
	q.topicIDs[topic] = p.Topic
	q.partitions = append(q.partitions, redrive.SourcePartition{Topic: topic, TopicID: string(p.Topic[:]), Partition: p.Number})
}

// selectPartitions replaces the partitions with those of jobs, so that one which is hidden or missing is an error.
func (q *deadJobs) selectPartitions(ctx context.Context, jobs []DeadJob) error {
	q.partitions = nil
	selected := map[TopicPartition]bool{}
	for _, job := range jobs {
		if job.Offset < 0 {
			return fmt.Errorf("%w: offset %d of %s is negative", ErrInvalidRequest, job.Offset, job.TopicPartition)
		}
		if selected[job.TopicPartition] {
			continue
		}
		selected[job.TopicPartition] = true
		id, counted := q.topicIDs[job.Topic]
		if _, hasDead := q.unlisted[job.TopicPartition]; !counted || !hasDead {
			topic, err := q.client.topic(ctx, job.Topic)
			if err != nil {
				return err
			}
			if uint(job.Partition) >= uint(len(topic.Leaders)) {
				return fmt.Errorf("%w: there is no partition %s", ErrInvalidRequest, job.TopicPartition)
			}
			id = cmp.Or(id, topic.ID)
		}
		q.add(job.Topic, wire.Partition{Topic: id, Number: job.Partition})
	}
	return nil
}

// checkJobs fails if a selected job does not exist. A job of a deleted topic, or of a topic whose ends cannot be
// looked up, is only not dead.
func (q *deadJobs) checkJobs(ctx context.Context, run *redrive.Job, selection redrive.Selection) error {
	byName := slices.DeleteFunc(slices.Clone(selection), func(s share.Source) bool { return s.TopicID != "" }) // the others come from the queue
	unread := run.CheckTopics(byName, func(topic string) bool { return q.reads[topic] })
	ends := map[string][]int64{}
	err := run.CheckEnds(selection, func(s share.Source) (int64, bool) {
		if id := q.topicIDs[s.Topic]; s.TopicID != "" && s.TopicID != string(id[:]) {
			return 0, false
		}
		if _, asked := ends[s.Topic]; !asked {
			ends[s.Topic], _ = q.client.Offsets(ctx, s.Topic, Latest())
		}
		if int(s.Partition) >= len(ends[s.Topic]) {
			return 0, false
		}
		return ends[s.Topic][s.Partition], true
	})
	if err = cmp.Or(unread, err); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	return nil
}

// checkListed fails if the queue's list lacks some dead jobs of the partitions.
func (q *deadJobs) checkListed() error {
	var unlisted int64
	for _, p := range q.partitions {
		unlisted += q.unlisted[TopicPartition{p.Topic, p.Partition}]
	}
	if unlisted == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d dead jobs are known only to the dead-letter topic until the upgrade of the cluster is finalized; `ringlog queue redrive` covers them",
		ErrUnsupported, unlisted)
}

// each visits the jobs until visit returns false. Jobs that the queue begins meanwhile cannot keep it going.
func (q *deadJobs) each(ctx context.Context, visit func(DeadJob) bool) error {
	for _, p := range q.partitions {
		for from, until := int64(0), int64(math.MaxInt64); from < until; {
			list, _, err := q.DeadJobs(ctx, p.Topic, p.Partition, from)
			if err != nil {
				return fmt.Errorf("%s-%d: %w", p.Topic, p.Partition, err)
			}
			until = min(until, list.Next)
			for _, dead := range list.Ranges {
				for from = dead.First; from <= dead.Last; from++ {
					if !visit(DeadJob{TopicPartition{p.Topic, p.Partition}, from, int(dead.Attempts), dead.Cause, dead.Reason, q.topicIDs[p.Topic]}) {
						return nil
					}
				}
			}
			if !list.More || len(list.Ranges) == 0 {
				break
			}
		}
	}
	return q.checkListed()
}

// DeadJobs implements redrive.Keeper.
func (q *deadJobs) DeadJobs(ctx context.Context, topic string, partition int32, from int64) (list share.DeadList, retry bool, err error) {
	request := &wire.ListDead{Group: q.queue, Partition: wire.Partition{Topic: q.topicIDs[topic], Number: partition}, From: from}
	var response wire.DeadList
	if err := q.call(ctx, wire.KindListDead, request, &response); err != nil {
		return list, false, err
	}
	list = share.DeadList{Start: response.Start, Next: response.Next, More: response.More != 0}
	for _, dead := range response.Ranges {
		if dead.First < from || dead.Last < dead.First || dead.Last == math.MaxInt64 {
			return list, false, fmt.Errorf("%w: the dead jobs are out of order", wire.ErrMalformed)
		}
		from = dead.Last + 1
		list.Ranges = append(list.Ranges, share.DeadRange{First: dead.First, Last: dead.Last, Attempts: dead.Attempts, Cause: dead.Cause, Reason: dead.Reason})
	}
	return list, false, nil
}

// Revive implements redrive.Keeper.
func (q *deadJobs) Revive(ctx context.Context, topic string, partition int32, r share.Redrive) (result share.Redriven, retry bool, err error) {
	request := &wire.Redrive{Group: q.queue, Partition: wire.Partition{Topic: q.topicIDs[topic], Number: partition}, Run: r.Run, Step: r.Step, Offsets: r.Offsets}
	var response wire.Redriven
	if err := q.call(ctx, wire.KindRedrive, request, &response); err != nil {
		return result, false, err
	}
	if uint(response.Handled) > uint(len(r.Offsets)) {
		return result, false, fmt.Errorf("%w: the response has more jobs than the request", wire.ErrMalformed)
	}
	return share.Redriven{Handled: int(response.Handled), Revived: int(response.Revived), Expired: response.Removed, Skipped: response.Skipped}, false, nil
}

// call marks a denial, which has changed nothing and need not stop the re-drive in other topics.
func (q *deadJobs) call(ctx context.Context, kind wire.Kind, request, response wire.Message) error {
	err := q.client.callAny(ctx, kind, request, response)
	if errors.Is(err, ErrDenied) {
		return fmt.Errorf("%w: %w", redrive.ErrRejected, err)
	}
	return explainUnsupported(err)
}

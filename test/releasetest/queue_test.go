package releasetest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/client"
	"ringlog/group/share"
)

// backOff is the longest that a worker can ask for.
const backOff = 7 * 24 * time.Hour

// workUntil runs one worker until its handler reports the last job. It returns "value#attempt" of each job, sorted.
func (in operator) workUntil(group, topic string, handle func(job client.Job, count int) (last bool, result error)) (jobs []string) {
	in.t.Helper()
	ctx, cancel := context.WithTimeout(in.t.Context(), devcluster.Timeout)
	defer cancel()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{in.native}, RetryTimeout: devcluster.Timeout})
	must(in.t, err)
	defer c.Close()
	config := client.WorkerConfig{Group: group, Topics: []string{topic}, StopTimeout: devcluster.Timeout, OnError: func(err error) { in.t.Log(err) }}
	must(in.t, c.Work(ctx, config, func(_ context.Context, job client.Job) error {
		jobs = append(jobs, fmt.Sprintf("%s#%d", job.Value, job.Attempt))
		last, result := handle(job, len(jobs))
		if last {
			cancel()
		}
		return result
	}))
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		in.t.Fatalf("queue %s delivered only %q", group, jobs)
	}
	slices.Sort(jobs)
	return jobs
}

func (in operator) createQueue(group, letters string) {
	in.client("", "config set group "+group+" share.auto.offset.reset=earliest share.delivery.count.limit=3 "+
		"errors.deadletterqueue.copy.record.enable=true errors.deadletterqueue.topic.name="+letters)
}

// populateQueue leaves a job in each stored state. The values name the states.
func (in operator) populateQueue() {
	in.client("", "topic create jobs")
	in.client("", "topic create dlq.jobs -c errors.deadletterqueue.group.enable=true")
	in.createQueue("mailer", "dlq.jobs")
	in.client("accepted\nrejected\nexhausted\ndelayed\naccepted\n", "produce jobs -H h=v")
	results := map[string]error{"rejected": client.Reject(errors.New("bad address")), "exhausted": errors.New("failed"), "delayed": client.RetryAfter(backOff, nil)}
	in.workUntil("mailer", "jobs", func(job client.Job, count int) (bool, error) { return count == 7, results[string(job.Value)] })
	in.client("released\n", "produce jobs")
	in.workUntil("mailer", "jobs", func(client.Job, int) (bool, error) { return true, errors.New("failed") })
	in.client("waiting\n", "produce jobs")
	in.awaitOutput("consume dlq.jobs --until end", true, "rejected\nexhausted\n")
}

// populateDeadJobs leaves a dead job of each cause in a queue that has Ringlog's defaults and no dead-letter topic.
func (in operator) populateDeadJobs() {
	in.client("", "topic create tasks")
	in.client("", "config set group keeper share.delivery.count.limit=2")
	in.client("rejected\naccepted\nexhausted\n", "produce tasks")
	results := map[string]error{"rejected": client.Reject(errors.New("bad task")), "exhausted": errors.New("failed")}
	in.workUntil("keeper", "tasks", func(job client.Job, count int) (bool, error) { return count == 4, results[string(job.Value)] })
	in.awaitOutput("queue describe keeper --json", true, `"dead": 2`)
}

// deadJobs lists the jobs of populateDeadJobs with their reasons, and the settings of their queue.
func (in operator) deadJobs() []string {
	return append(in.fields("queue redrive keeper"), in.describe("config list group keeper")...)
}

func (in operator) redriveDeadJobs() {
	in.client("", "queue redrive keeper --execute")
	in.expectJobs("keeper", "tasks", nil, "exhausted#1", "rejected#1")
}

type queueCounts struct {
	Start, Lag, Waiting, Dead int64
	InFlight                  int64 `json:"in_flight"`
	BackedOff                 int64 `json:"backed_off"`
}

// awaitQueue waits until the queue's only partition has the counts.
func (in operator) awaitQueue(want ...queueCounts) {
	in.t.Helper()
	awaitCommand(in.t, fmt.Sprintf("the queue to be at %+v", want), func() error {
		queues := decode[[]struct{ Partitions []queueCounts }](in, "queue describe mailer")
		if len(queues) != 1 || len(queues[0].Partitions) != 1 || !slices.Contains(want, queues[0].Partitions[0]) {
			return fmt.Errorf("it is at %+v", queues)
		}
		return nil
	})
}

// The counts that populateQueue leaves, before and after the back-off ends.
var (
	backedOff = queueCounts{Start: 3, Lag: 3, Waiting: 2, BackedOff: 1, Dead: 2}
	overdue   = queueCounts{Start: 3, Lag: 3, Waiting: 3, Dead: 2}
)

var queueTopics = []string{"jobs", "dlq.jobs"}

func (in operator) queueSettings() []string { return in.describe("config list group mailer") }

// dueNote starts the line of a listing that says when the back-off ends. The broker does not print it.
const dueNote = "the back-off ends at "

// recordBackOff checks what populateQueue has stored.
func (in operator) recordBackOff() []string {
	in.awaitQueue(backedOff)
	due := in.storedDue()
	if left := time.Until(due); left > backOff || left < backOff-time.Hour {
		in.t.Fatalf("the stored back-off ends at %v", due)
	}
	return []string{dueNote + due.Format(time.RFC3339Nano)}
}

// storedDue decodes the queue's newest snapshot, as docs/internals/format/share.md describes it, and returns when its back-off
// ends. Unlike the broker's behavior, that can be checked at any date.
func (in operator) storedDue() time.Time {
	const keyPrefix, fixedBytes = "\x27\x14\x00\x06mailer", 2 + 8 + 8 + 4 + 8 + 4
	consumer := in.connect(kgo.ConsumeTopics("__consumer_offsets"), kgo.KeepControlRecords())
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(in.t.Context(), devcluster.Timeout)
	defer cancel()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(ctx, "__consumer_offsets")
	must(in.t, errors.Join(err, ends.Error()))
	var value []byte
	for unread := ends["__consumer_offsets"]; ; {
		maps.DeleteFunc(unread, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
		if len(unread) == 0 {
			break
		}
		fetches := consumer.PollFetches(ctx)
		must(in.t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if strings.HasPrefix(string(r.Key), keyPrefix) {
				value = r.Value
			}
			if r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
	}
	size, sizeBytes := binary.Uvarint(value[fixedBytes:])
	partition, err := share.Restore(value[fixedBytes+sizeBytes:][:size-1])
	must(in.t, err)
	due := sort.Search(math.MaxInt64, func(now int) bool { return partition.Status(int64(now), 0).BackedOff == 0 })
	return time.UnixMilli(int64(due)).UTC()
}

// awaitListedLetters waits until the jobs that populateQueue has dead-lettered are in the queue's own list.
func (in operator) awaitListedLetters() {
	in.awaitOutput("queue redrive mailer --json", true, `"reason": "bad address"`)
	in.awaitOutput("queue redrive mailer --json", true, `"cause": "exhausted"`)
	if text := in.client("", "queue describe mailer --json"); strings.Contains(text, "dead_unlisted") {
		in.t.Errorf("the jobs are counted twice: %s", text)
	}
}

// resumeQueue checks that the queue delivers just its unfinished jobs, with their counts, and then its dead ones.
func (in operator) resumeQueue(listing string) {
	lines := readBaseline(in.t, listing)
	note := lines[slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, dueNote) })]
	due, err := time.Parse(time.RFC3339Nano, strings.TrimPrefix(note, dueNote))
	must(in.t, err)
	// A store, such as the one that lists earlier dead letters, drops a back-off that has ended.
	stored := in.storedDue()
	if dropped := stored.UnixMilli() == 0 && time.Now().After(due); !dropped && !stored.Equal(due) {
		in.t.Errorf("the back-off ends at %v, and not at %v", stored, due)
	}
	want, finished := []string{"released#2", "waiting#1"}, queueCounts{Start: 3, Lag: 1, BackedOff: 1}
	switch left := time.Until(due); {
	case left > time.Hour:
		in.awaitQueue(backedOff)
	case left < 0:
		in.awaitQueue(overdue)
		want, finished = append([]string{"delayed#2"}, want...), queueCounts{Start: 7}
	default: // the back-off may end during the test
		in.awaitQueue(backedOff, overdue)
		return
	}
	in.expectJobs("mailer", "jobs", nil, want...)
	in.client("", "queue redrive mailer --execute")
	in.expectJobs("mailer", "jobs", nil, "exhausted#1", "rejected#1")
	in.awaitQueue(finished)
}

// expectJobs gives the next jobs the same result.
func (in operator) expectJobs(group, topic string, result error, want ...string) {
	in.t.Helper()
	jobs := in.workUntil(group, topic, func(_ client.Job, count int) (bool, error) { return count == len(want), result })
	if !slices.Equal(jobs, want) {
		in.t.Errorf("queue %s delivered %q, want %q", group, jobs, want)
	}
}

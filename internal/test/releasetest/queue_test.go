package releasetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/client"
	"ringlog/internal/drill/devcluster"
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

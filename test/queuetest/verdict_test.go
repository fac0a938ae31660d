package queuetest

import (
	"context"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

// franz-go sends its next fetch before it acknowledges, and no acknowledgement while that fetch waits.
func (s site) testLastAttempts(t *testing.T) {
	const jobs = 10
	q := s.newQueue(t, "last", 1, "share.delivery.count.limit=3")
	q.produce(slices.Repeat([]string{"job"}, jobs)...)
	ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
	defer cancel()
	join := func(wait time.Duration) *kgo.Client {
		return connect(t, s.Address, kgo.WithContext(ctx), kgo.ShareGroup(q.name), kgo.ConsumeTopics(q.name), kgo.FetchMaxWait(wait))
	}
	for range 2 { // closing releases the jobs
		failing := join(metadataAge)
		check(t, failing.PollFetches(ctx).Err())
		failing.Close()
	}
	worker := join(devcluster.Timeout)
	for range jobs {
		records := worker.PollFetches(ctx).Records()
		if len(records) != 1 || records[0].DeliveryCount() != 3 {
			t.Fatalf("got %d records (%v), want one on its last attempt", len(records), ctx.Err())
		}
		check(t, q.kafka.Ping(ctx)) // the work, during which the next fetch leaves
		records[0].Ack(kgo.AckAccept)
	}
}

func (s site) testAckFlag(t *testing.T) {
	for protocol, flags := range map[string]string{"kafka": "", "native": " --protocol native --native-addr " + s.native} {
		q := s.newQueue(t, "ack-"+protocol, 1, "ringlog.share.retry.backoff.ms=0")
		q.produce("a", "b", "c", "d")
		consume := "consume NAME --queue NAME" + flags
		q.wantLines(consume+" --ack reject --count 2", "a", "b")
		q.wantLines("consume dlq.NAME --count 2", "a", "b")
		q.wantLines(consume+" --ack release --count 1", "c")
		q.wantFailure(consume+" --ack release", 2, "--count 1")
		q.wantFailure(consume+" --ack reject", 2, "--count")
		q.wantFailure(consume+" --ack renew", 2, "accept, release or reject")
		q.wantFailure("consume NAME --ack reject --count 1", 2, "--queue")
		jobs := make(chan client.Job, 4)
		work(q, s.dial(q, client.Config{}), client.WorkerConfig{}, func(_ context.Context, job client.Job) error {
			jobs <- job
			return nil
		})
		if job := receive(t, jobs); string(job.Value) != "c" || job.Attempt < 2 {
			t.Errorf("%s: job %s is on attempt %d", protocol, job.Value, job.Attempt)
		}
	}
}

func (s site) testStartWarning(t *testing.T) {
	q := s.newQueue(t, "warning", 1)
	q.produce("a")
	q.run("config set group NAME-late share.auto.offset.reset=latest")
	for arguments, warns := range map[string]bool{"NAME --queue NAME": false, "NAME --queue NAME-early": false, "NAME --queue NAME-late": true} {
		if _, warning, code := q.try("consume --until end " + arguments); code != 0 || strings.Contains(warning, "share.auto.offset.reset") != warns {
			t.Errorf("%s: exit code %d, %q", arguments, code, warning)
		}
	}
	q.wantFailure("consume dlq.NAME --queue NAME-late --until end", 0, "share.auto.offset.reset=latest")
}

// The lock expires while the command waits for its output to be read. It then prints the same job again.
func (s site) testUnconfirmedVerdict(t *testing.T) {
	for protocol, flags := range map[string]string{"kafka": "", "native": " --protocol native --native-addr " + s.native} {
		q := s.newQueue(t, "unconfirmed-"+protocol, 1, "share.record.lock.duration.ms=500", "share.renew.acknowledge.enable=false")
		q.produce(strings.Repeat("x", 500_000))
		ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
		t.Cleanup(cancel)
		command := exec.CommandContext(ctx, ringlogtest.Binary(t), append(strings.Fields("consume --count 2"+flags), q.name, "--queue", q.name, "--brokers", s.Address)...)
		var errorOutput strings.Builder
		command.Stderr = &errorOutput
		output, err := command.StdoutPipe()
		check(t, err)
		check(t, command.Start())
		_, err = output.Read(make([]byte, 1))
		check(t, err)
		q.await("the lock to expire", func(d *queueadmin.Queue) bool { return d.InFlight == 0 })
		_, err = io.Copy(io.Discard, output)
		check(t, err)
		if err := command.Wait(); command.ProcessState.ExitCode() <= 0 || !strings.Contains(errorOutput.String(), "did not confirm") || !strings.Contains(errorOutput.String(), "offset 0") {
			t.Errorf("%s: %v, %q", protocol, err, errorOutput.String())
		}
	}
}

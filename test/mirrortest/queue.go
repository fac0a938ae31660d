package mirrortest

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
)

// queue is the share group of the tests, and Jobs its topic.
const queue, jobs = "mailer", "jobs"

// Command runs a ringlog command that must succeed, and returns its output.
func (s *Site) Command(line string) string {
	s.Helper()
	output, err := exec.CommandContext(s.Ctx, s.binary, append(strings.Fields(line), "--brokers", s.Brokers, "--timeout", "60s")...).CombinedOutput()
	if err != nil {
		s.Fatalf("%s: %v: %s", line, err, output)
	}
	return string(output)
}

// addJobs writes count records to a partition of Jobs.
func (s *Site) addJobs(partition int32, count int) {
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: jobs, Partition: partition, Value: fmt.Append(nil, i)}
	}
	s.Check(s.Client().ProduceSync(s.Ctx, records...).FirstErr())
}

// Work runs a worker until it has seen count records, and returns them sorted, as partition/offset. It accepts the
// offsets that verdicts lacks.
func (s *Site) Work(count int, verdicts map[int64]kgo.AckStatus) string {
	s.Helper()
	worker := s.Client(kgo.ShareGroup(queue), kgo.ConsumeTopics(jobs))
	defer worker.Close()
	ctx, cancel := context.WithTimeout(s.Ctx, devcluster.Timeout)
	defer cancel()
	var seen []string
	for len(seen) < count {
		for r := range worker.PollFetches(ctx).RecordsAll() {
			r.Ack(max(verdicts[r.Offset], kgo.AckAccept))
			seen = append(seen, fmt.Sprintf("%d/%d", r.Partition, r.Offset))
		}
		if seen = slices.Compact(slices.Sorted(slices.Values(seen))); ctx.Err() != nil {
			s.Fatalf("the worker got %v, and not %d jobs", seen, count)
		}
	}
	s.Check(worker.FlushAcks(ctx))
	return strings.Join(seen, " ")
}

// StartQueue leaves accepted, rejected, released and new jobs, and a partition that no worker has seen.
func (s *Site) StartQueue() {
	s.CreateTopic(jobs, 1)
	s.addJobs(0, 6)
	s.Command("config set group " + queue + " share.auto.offset.reset=earliest share.isolation.level=read_committed")
	s.Work(6, map[int64]kgo.AckStatus{1: kgo.AckRelease, 2: kgo.AckReject, 4: kgo.AckRelease})
	s.Command("config set group " + queue + " share.auto.offset.reset=latest")
	_, err := s.Admin.UpdatePartitions(s.Ctx, 2, jobs)
	s.Check(err)
	s.addJobs(0, 2)
	s.addJobs(1, 1)
}

// FinishQueue expects the settings of StartQueue, and exactly the jobs that it has left.
func (s *Site) FinishQueue() {
	s.Helper()
	s.Command("queue describe " + queue)
	if got, want := s.Work(5, nil), "0/1 0/4 0/6 0/7 1/0"; got != want {
		s.Errorf("the worker got %s, want %s", got, want)
	}
	if settings := s.Command("config get group " + queue + " share.isolation.level"); !strings.Contains(settings, "read_committed") {
		s.Errorf("the queue has %s", settings)
	}
}

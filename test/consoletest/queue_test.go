package consoletest

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
)

// worker sets up a queue with dead letters on a new topic, and returns its only worker.
func (s *site) worker(queue, topic string) *kgo.Client {
	s.create(topic, 1, nil)
	s.create("dlq."+topic, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")})
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: queue}
	for name, value := range map[string]string{"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": "dlq." + topic, "errors.deadletterqueue.copy.record.enable": "true"} {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	response, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}).RequestWith(s.t.Context(), s.kafka)
	if must(s.t, err); response.Resources[0].ErrorCode != 0 {
		s.t.Fatalf("%+v", response.Resources)
	}
	s.create(topic+".applied", 1, nil) // follows the settings on every node
	return s.client(kgo.ShareGroup(queue), kgo.ConsumeTopics(topic))
}

// finish takes one job and acknowledges it.
func (s *site) finish(worker *kgo.Client, status kgo.AckStatus) (job *kgo.Record) {
	ctx, cancel := context.WithTimeout(s.t.Context(), devcluster.Timeout)
	defer cancel()
	for job == nil {
		worker.PollRecords(ctx, 1).EachRecord(func(r *kgo.Record) { job = r })
		must(s.t, ctx.Err())
	}
	job.Ack(status)
	must(s.t, worker.FlushAcks(ctx))
	return job
}

func (s *site) testQueues(b *browser) {
	queue := "queue" + markup
	worker := s.worker(queue, "jobs")
	s.produce(&kgo.Record{Topic: "jobs", Value: []byte("job" + markup), Headers: make([]kgo.RecordHeader, 70)})
	s.finish(worker, kgo.AckReject)
	b.visit(s.ui("queues"), queue+"\t1\t0\t0\t0\t–\t1")
	b.sound()
	b.visit(s.ui("group?group="+url.QueryEscape(queue)), "letters go to dlq.jobs")
	b.sound()
	b.visit(s.ui("redrive?group="+url.QueryEscape(queue)), "jobs 0 · 0", "rejected", "job"+markup)
	b.sound()
	if _, err := s.post(1, "redrive", url.Values{"group": {queue}, "source": {"jobs:0:0:idOfAnEarlierTopic"}}); err == nil || !strings.HasPrefix(err.Error(), "409") {
		s.t.Errorf("a letter of an earlier topic: %v", err)
	}
	b.value("document.querySelector('[name=source]').click()")
	b.clickRepeatedly("Re-drive selected")
	b.expect("available to the queue again")
	if job := s.finish(worker, kgo.AckAccept); job.Offset != 0 {
		s.t.Errorf("after the re-drive: %+v", job)
	}
	s.testDeadJobs(b)
}

func (s *site) testDeadJobs(b *browser) {
	s.create("chores", 1, nil)
	s.produce(&kgo.Record{Topic: "chores", Value: []byte("chore")})
	reset, err := kadm.NewClient(s.kafka).AlterShareGroupOffsets(s.t.Context(), "keeper", kadm.Offsets{"chores": {0: {}}})
	must(s.t, errors.Join(err, reset.Error()))
	worker := s.client(kgo.ShareGroup("keeper"), kgo.ConsumeTopics("chores"))
	s.finish(worker, kgo.AckReject)
	b.visit(s.ui("queue?group=keeper"), "Dead jobs")
	b.click("Dead jobs")
	b.expect("chores 0 · 0")
	b.sound()
	b.value("document.querySelector('#jobs .select-all').click()")
	b.click("Re-drive selected")
	b.expect("available to the queue again")
	if job := s.finish(worker, kgo.AckAccept); job.Offset != 0 {
		s.t.Errorf("after the re-drive of a dead job: %+v", job)
	}
}

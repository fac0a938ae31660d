package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/test/kit/ringlogtest"
)

func TestDeadJobs(t *testing.T) {
	t.Parallel()
	cluster := ringlogtest.StartCluster(t, 3, "offsets.topic.num.partitions=1")
	for name, run := range map[string]func(adminFixture){
		"outcomes": adminFixture.redrivesSome, "all": adminFixture.redrivesAll, "lost response": adminFixture.redrivesOnce,
		"recreated topic": adminFixture.redrivesNothingInANewTopic, "mistakes": adminFixture.rejectsRedrives,
	} {
		t.Run(name, func(t *testing.T) {
			run(newAdminFixture(t, cluster.Nodes[0].Kafka, cluster.Nodes[1].Native, cluster.Nodes[2].Native))
		})
	}
}

// finishJobs runs a worker until it has had that many jobs.
func (f adminFixture) finishJobs(jobs int64, result error) {
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	var finished atomic.Int64
	f.check(f.Work(ctx, client.WorkerConfig{Group: f.topic, Topics: []string{f.topic}, Concurrency: 32}, func(context.Context, client.Job) error {
		if finished.Add(1) == jobs {
			stop()
		}
		return result
	}))
	f.wantEqual(finished.Load(), jobs)
}

// addDeadJobs rejects that many new jobs in each partition, and returns all dead jobs.
func (f adminFixture) addDeadJobs(each int) []client.DeadJob {
	var sent atomic.Int32
	producer := f.producer(client.ProducerConfig{Partitioner: func(client.Record, int32) int32 { return sent.Add(1) % 2 }})
	f.send(producer, 0, 2*each)
	f.check(producer.Flush(f.ctx))
	f.finishJobs(int64(2*each), client.Reject(errors.New("broken")))
	return f.deadJobs()
}

func (f adminFixture) deadJobs() (jobs []client.DeadJob) {
	for job, err := range f.DeadJobs(f.ctx, f.topic) {
		f.check(err)
		jobs = append(jobs, job)
	}
	return jobs
}

func (f adminFixture) wantOutcomes(c *client.Client, jobs []client.DeadJob, want ...client.RedriveOutcome) {
	f.Helper()
	outcomes, err := c.Redrive(f.ctx, f.topic, jobs...)
	f.check(err)
	f.wantEqual(fmt.Sprint(outcomes), fmt.Sprint(want))
}

func (f adminFixture) redrivesSome() {
	dead := f.addDeadJobs(3)
	f.wantEqual(len(dead), 6)
	f.wantEqual(dead[4].String(), f.topic+`-1 offset 1: rejected at attempt 1: "broken"`)
	f.wantOutcomes(f.Client, nil)
	f.wantOutcomes(f.Client, dead[1:2], client.Redriven)
	f.finishJobs(1, nil)
	f.trim(f.p0, 1)
	f.wantOutcomes(f.Client, []client.DeadJob{{TopicPartition: f.p1, Offset: 2}, dead[0], dead[1], dead[2]},
		client.Redriven, client.RecordRemoved, client.NotDead, client.Redriven)
	outcomes, err := f.Redrive(f.ctx, f.topic, dead[2], client.DeadJob{TopicPartition: f.p1, Offset: 3})
	f.wantErr(err, client.ErrInvalidRequest)
	f.wantEqual(outcomes, []client.RedriveOutcome{client.NotDead, client.NoSuchJob})
	f.wantEqual(f.deadJobs(), dead[3:5])
	f.finishJobs(2, nil)
}

// redrivesAll has more dead jobs in a partition than the queue can hold unfinished.
func (f adminFixture) redrivesAll() {
	const each = 2500
	f.wantEqual(len(f.addDeadJobs(each)), 2*each)
	redriven := make(chan string)
	go func() { redriven <- fmt.Sprint(f.RedriveAll(f.ctx, f.topic)) }()
	f.finishJobs(2*each, nil)
	f.wantEqual(<-redriven, fmt.Sprint(2*each, nil))
	f.wantEqual(len(f.deadJobs()), 0)
}

func (f adminFixture) redrivesOnce() {
	dead := f.addDeadJobs(1)
	diesAgain := func() error {
		f.finishJobs(1, client.Reject(nil))
		return io.ErrUnexpectedEOF
	}
	f.wantOutcomes(f.after(wire.KindRedrive, diesAgain), dead[:1], client.Redriven)
	f.wantEqual(len(f.deadJobs()), 2)
}

func (f adminFixture) redrivesNothingInANewTopic() {
	earlier := f.addDeadJobs(1)
	f.check(f.recreate())
	f.wantEqual(len(f.addDeadJobs(1)), 2)
	f.wantOutcomes(f.Client, earlier, client.NotDead, client.NotDead)
	f.wantEqual(len(f.deadJobs()), 2)
}

func (f adminFixture) rejectsRedrives() {
	_, err := f.RedriveAll(f.ctx, f.topic)
	f.wantErr(err, client.ErrUnknownGroup)
	for _, err = range f.DeadJobs(f.ctx, "") {
	}
	f.wantErr(err, client.ErrInvalidRequest)
	dead := f.addDeadJobs(1)
	for job, want := range map[client.DeadJob]error{
		{TopicPartition: f.p0, Offset: -1}:                                    client.ErrInvalidRequest,
		{TopicPartition: client.TopicPartition{Topic: f.topic, Partition: 2}}: client.ErrInvalidRequest,
		{TopicPartition: client.TopicPartition{Topic: "absent"}}:              client.ErrUnknownTopic,
	} {
		outcomes, err := f.Redrive(f.ctx, f.topic, dead[0], job)
		f.wantErr(err, want)
		f.wantEqual(outcomes, []client.RedriveOutcome{client.NotReached, client.NotReached})
	}
	f.wantEqual(f.deadJobs(), dead)

	unread := f.topic + "-unread"
	f.check(f.CreateTopic(f.ctx, unread, client.TopicConfig{Partitions: 1}))
	_, err = f.producer(client.ProducerConfig{}).Produce(f.ctx, client.Record{Topic: unread})
	f.check(err)
	f.wantOutcomes(f.Client, dead, client.Redriven, client.Redriven)
	outcomes, err := f.Redrive(f.ctx, f.topic, client.DeadJob{TopicPartition: f.p1}, client.DeadJob{TopicPartition: client.TopicPartition{Topic: unread}})
	f.wantErr(err, client.ErrInvalidRequest)
	f.wantEqual(outcomes, []client.RedriveOutcome{client.NotDead, client.NoSuchJob})
}

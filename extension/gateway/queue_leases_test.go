package gateway

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/extension"
	"ringlog/group"
	"ringlog/meta"
)

// simulatedBroker keeps its logs in memory and runs on the clock of synctest.
func simulatedBroker(t *testing.T) *broker.Broker {
	return simulatedBrokerWith(t, brokertest.Options{Configs: map[string]string{"offsets.topic.num.partitions": "1"}})
}

func simulatedBrokerWith(t *testing.T, o brokertest.Options) *broker.Broker {
	began := time.Now().Add(-time.Second)
	options := engine.Options{Tail: buffer.NewPool("tail", 4<<20), Cold: buffer.NewPool("cold", 4<<20), JournalBytes: engine.JournalBytesMin}
	options.OpenDisk = func() (disk.Disk, error) { return crash.New(crash.Options{Blocking: true, InOrder: true}), nil }
	options.Monotonic = func() time.Duration { return time.Since(began) }
	store, err := engine.New(options)
	mustSucceed(t, err)
	t.Cleanup(func() { mustSucceed(t, errors.Join(options.Tail.Close(), options.Cold.Close())) })
	b, _ := brokertest.Start(t, store, o)
	return b
}

func TestLeasesFollowTheirLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := simulatedBroker(t)
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		g := New(Options{Broker: b, Logger: slog.New(slog.DiscardHandler)})
		defer g.Close()
		s, ctx := g.Local().(extension.Queues), t.Context()
		fetch := func() (job extension.Job) {
			mustSucceed(t, s.FetchJobs(ctx, extension.JobRequest{Group: "g", Topic: "orders", JobsMax: 1, Wait: time.Second}, func(j extension.Job) error { job = j; return j.Err }))
			return job
		}
		settle := func(job extension.Job, outcome extension.Outcome) error {
			results, err := s.Acknowledge(ctx, "g", "orders", extension.Acknowledgement{Receipt: job.Receipt, Outcome: outcome})
			return errors.Join(append(results, err)...)
		}
		expect := func(when string, sessions int64, members int) {
			t.Helper()
			states, err := broker.AskGroup[*group.ShareStates](ctx, b, "g", &group.ListShareStates{GroupID: "g"})
			mustSucceed(t, err)
			if got := b.Queues().Metrics().Sessions; got != sessions || states.Members != members {
				t.Errorf("%s: %d sessions and %d members, want %d and %d", when, got, states.Members, sessions, members)
			}
		}
		fetch()
		_, err := g.Local().Append(ctx, "orders", 0, extension.Record{})
		mustSucceed(t, err)
		job := fetch()
		for range 10 {
			<-time.After(job.Lock * 2 / 3)
			mustSucceed(t, settle(job, extension.Renew))
		}
		expect("during a long job", 1, 1)
		mustSucceed(t, settle(job, extension.Release))
		if job = fetch(); job.DeliveryCount != 2 {
			t.Errorf("after a release: %+v", job)
		}
		mustSucceed(t, settle(job, extension.Release))
		job = fetch()
		expect("after a long job and a short one, whose session is reused", 2, 1)
		<-time.After(2 * job.Lock)
		expect("after the lock has expired", 0, 0)
		if err := settle(job, extension.Accept); !errors.Is(err, extension.ErrConflict) {
			t.Errorf("accepting an expired job: %v", err)
		}
		mustSucceed(t, settle(fetch(), extension.Accept))
		<-time.After(20 * time.Second)
		expect("when idle", 0, 1)
	})
}

// A group that is created again repeats its epochs, and a job can outlast the proxy member.
func TestLeaseIsNotReusedAfterItsQueueIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := simulatedBroker(t)
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		g := New(Options{Broker: b, Logger: slog.New(slog.DiscardHandler)})
		defer g.Close()
		s, ctx := g.Local().(extension.Queues), t.Context()
		_, err := g.Local().Append(ctx, "orders", 0, extension.Record{})
		mustSucceed(t, err)
		for round := range 2 {
			results, err := b.AlterConfigs(ctx, []meta.ConfigAlteration{{Scope: meta.ConfigOfGroup, Group: "g", Changes: []meta.ConfigChange{
				{Name: "share.auto.offset.reset", Value: "earliest"}, {Name: "share.record.lock.duration.ms", Value: "60000"},
			}}}, false)
			mustSucceed(t, errors.Join(append(results, err)...))
			ack := extension.Acknowledgement{Outcome: extension.Accept}
			mustSucceed(t, s.FetchJobs(ctx, extension.JobRequest{Group: "g", Topic: "orders", JobsMax: 1, Wait: time.Second}, func(j extension.Job) error { ack.Receipt = j.Receipt; return j.Err }))
			if ack.Receipt == "" {
				t.Fatalf("queue %d delivered no job", round)
			}
			<-time.After(50 * time.Second)
			results, err = s.Acknowledge(ctx, "g", "orders", ack)
			mustSucceed(t, errors.Join(append(results, err)...))
			deleted, err := broker.AskGroup[*group.Deleted](ctx, b, "g", &group.Delete{GroupID: "g"})
			mustSucceed(t, err)
			mustSucceed(t, deleted.Err)
		}
	})
}

func mustSucceed(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

package gateway

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/extension"
	"ringlog/group"
)

func TestLeasesFollowTheirLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startGateway(t)
		s, ctx := &session{g: g}, t.Context()
		brokertest.CreateTopic(t, g.Broker, "t", 1, nil)
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		fetch := func() (job extension.Job) {
			check(s.FetchJobs(ctx, extension.JobRequest{Group: "g", Topic: "t", JobsMax: 1, Wait: time.Second}, func(j extension.Job) error { job = j; return j.Err }))
			return job
		}
		settle := func(job extension.Job, outcome extension.Outcome) error {
			results, err := s.Acknowledge(ctx, "g", "t", extension.Acknowledgement{Receipt: job.Receipt, Outcome: outcome})
			return errors.Join(append(results, err)...)
		}
		expect := func(when string, sessions int64, members int) {
			t.Helper()
			states, err := broker.AskGroup[*group.ShareStates](ctx, g.Broker, "g", &group.ListShareStates{GroupID: "g"})
			check(err)
			if got := g.Broker.ShareMetrics().Sessions; got != sessions || states.Members != members {
				t.Errorf("%s: %d sessions and %d members, want %d and %d", when, got, states.Members, sessions, members)
			}
		}
		fetch()
		_, err := s.Append(ctx, "t", 0, extension.Record{})
		check(err)
		job := fetch()
		for range 10 {
			<-time.After(job.Lock * 2 / 3)
			check(settle(job, extension.Renew))
		}
		expect("during a long job", 1, 1)
		check(settle(job, extension.Release))
		if job = fetch(); job.DeliveryCount != 2 {
			t.Errorf("after a release: %+v", job)
		}
		expect("after another fetch", 1, 1)
		<-time.After(2 * job.Lock)
		expect("after the lock has expired", 0, 0)
		if err := settle(job, extension.Accept); !errors.Is(err, extension.ErrConflict) {
			t.Errorf("accepting an expired job: %v", err)
		}
		check(settle(fetch(), extension.Accept))
		<-time.After(2 * leaseIdleTime)
		expect("when idle", 0, 1)
	})
}

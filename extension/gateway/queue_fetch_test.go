package gateway

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/extension"
	"ringlog/group"
	"ringlog/meta"
)

func brokerWithDeadList(t *testing.T) *broker.Broker {
	controller := brokertest.NewController()
	_, err := controller.Propose(t.Context(), meta.RaiseLevel{Level: meta.FeatureDeadList.Level()})
	mustSucceed(t, err)
	return simulatedBrokerWith(t, brokertest.Options{Controller: controller, Configs: map[string]string{"offsets.topic.num.partitions": "1"}})
}

func TestCallbackThatDoesNotReturnCostsOnlyTheJobInHand(t *testing.T) {
	for _, row := range []struct {
		leave  func()
		cause  any
		reason string
	}{
		{func() { panic("poison") }, "poison", "the frontend panicked: poison"},
		{runtime.Goexit, nil, "the frontend called runtime.Goexit"},
	} {
		withHubOn(t, brokerWithDeadList, func(h *hubTest) {
			changes := []meta.ConfigChange{
				{Name: "share.delivery.count.limit", Value: "2"}, {Name: "share.auto.offset.reset", Value: "earliest"}, {Name: "ringlog.share.retry.backoff.ms", Value: "1000"},
			}
			results, err := h.g.Broker.AlterConfigs(h.ctx, []meta.ConfigAlteration{{Scope: meta.ConfigOfGroup, Group: "g", Changes: changes}}, false)
			mustSucceed(h.T, errors.Join(append(results, err)...))
			h.put("t", 0, "held", "poison", "unseen")
			_, s := h.connect()
			began := time.Now()
			var got []string
			fetch := func() (cause any) {
				done := make(chan struct{})
				go func() {
					defer close(done)
					defer func() { cause = recover() }()
					cause = s.FetchJobs(h.ctx, extension.JobRequest{Group: "g", Topic: "t", JobsMax: 3, Wait: time.Minute}, func(job extension.Job) error {
						got = append(got, fmt.Sprint(string(job.Value), job.DeliveryCount))
						if job.Offset == 1 {
							row.leave()
						}
						return nil
					})
				}()
				<-done
				return cause
			}
			for i, want := range []any{row.cause, nil, row.cause} {
				if cause := fetch(); cause != want {
					h.Errorf("fetch %d ended with %v, want %v", i, cause, want)
				}
			}
			if waited := time.Since(began); !slices.Equal(got, []string{"held1", "poison1", "unseen1", "poison2"}) || waited > 5*time.Second {
				h.Errorf("got %q after %v of simulated time", got, waited)
			}
			topic, _ := h.g.Broker.Image().Topic("t")
			dead, err := h.g.Broker.Queues().DeadJobs(h.ctx, "g", broker.SharePartition{Topic: topic.ID}, 0)
			mustSucceed(h.T, err)
			if want := "[{1 1 2 exhausted " + row.reason + " 0}]"; fmt.Sprint(dead.Ranges) != want {
				h.Errorf("the dead jobs are %v, want %s", dead.Ranges, want)
			}
		})
	}
}

func TestQueueNamesTheFrontendsOfItsWorkers(t *testing.T) {
	withHub(t, func(h *hubTest) {
		mustSucceed(h.T, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{}))
		for _, name := range []string{"http", "lines", ""} {
			s := &session{g: h.g, clientID: name}
			h.put("t", 0, "job")
			mustSucceed(h.T, s.FetchJobs(h.ctx, extension.JobRequest{Group: "g", Topic: "t", JobsMax: 1, Wait: time.Minute}, func(extension.Job) error { return nil }))
		}
		described, err := broker.AskGroup[*group.ConsumerGroupDescription](h.ctx, h.g.Broker, "g", &group.DescribeShareGroup{GroupID: "g"})
		mustSucceed(h.T, err)
		var got []string
		for _, member := range described.Members {
			got = append(got, member.MemberID+" "+member.ClientID)
		}
		slices.Sort(got)
		if want := []string{"ringlog-proxy/t http", "ringlog-proxy/t/embedded embedded", "ringlog-proxy/t/lines lines"}; !slices.Equal(got, want) {
			h.Errorf("got %q, want %q", got, want)
		}
	})
}

package gateway

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/extension"
	"ringlog/meta"
)

func TestEarlierLettersAreAdoptedWithoutTheLagMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, controller := t.Context(), brokertest.NewController()
		raise := func(level meta.FeatureLevel) {
			_, err := controller.Propose(ctx, meta.RaiseLevel{Level: level})
			mustSucceed(t, err)
		}
		raise(meta.FeatureDeadList.Level() - 1)
		b := simulatedBrokerWith(t, brokertest.Options{Controller: controller, LagInterval: -1, Configs: map[string]string{"offsets.topic.num.partitions": "1"}})
		orders := brokertest.CreateTopic(t, b, "orders", 1, nil)
		brokertest.CreateTopic(t, b, "dlq.orders", 1, map[string]string{"errors.deadletterqueue.group.enable": "true"})
		changes := []meta.ConfigChange{{Name: meta.ShareDeadLetterTopic.Name, Value: "dlq.orders"}, {Name: "share.auto.offset.reset", Value: "earliest"}}
		results, err := b.AlterConfigs(ctx, []meta.ConfigAlteration{{Scope: meta.ConfigOfGroup, Group: "g", Changes: changes}}, false)
		mustSucceed(t, errors.Join(append(results, err)...))
		g := New(Options{Broker: b, Memory: admission.New(32 << 20), Logger: slog.New(slog.DiscardHandler)})
		defer g.Close()
		go g.AdoptLetters()

		queues := g.Local().(extension.Queues)
		for _, outcome := range []extension.Outcome{extension.Accept, extension.Reject} {
			_, err := g.Local().Append(ctx, "orders", 0, extension.Record{})
			mustSucceed(t, err)
			ack := extension.Acknowledgement{Outcome: outcome, Reason: "broken"}
			request := extension.JobRequest{Group: "g", Topic: "orders", JobsMax: 1, Wait: 10 * time.Second}
			mustSucceed(t, queues.FetchJobs(ctx, request, func(job extension.Job) error { ack.Receipt = job.Receipt; return job.Err }))
			results, err := queues.Acknowledge(ctx, "g", "orders", ack)
			mustSucceed(t, errors.Join(append(results, err)...))
		}
		expectLater := func(listed string, queues int) {
			t.Helper()
			<-time.After(10 * time.Minute) // the queue also leaves its leader's memory
			list, err := b.Queues().DeadJobs(ctx, "g", broker.SharePartition{Topic: orders.ID}, 0)
			mustSucceed(t, err)
			if unlisted := b.QueuesWithUnlistedJobs(ctx); fmt.Sprint(list.Ranges) != listed || len(unlisted) != queues {
				t.Errorf("the list is %v, and %q have unlisted jobs", list.Ranges, unlisted)
			}
		}
		expectLater("[]", 1)
		raise(meta.FeatureDeadList.Level())
		expectLater("[{1 1 1 rejected broken 0}]", 0)
	})
}

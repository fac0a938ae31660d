package opstest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/salvageadmin"
	"ringlog/record"
)

// All nodes crash with one acks=all batch in flight for each topic, and the leader boots last. The producer sends
// one batch again before the leader is back, and the other after it has become salvage.
func TestResentBatchesLeaveNoSalvageWarning(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	topics := []string{"early", "late"}
	followers, leader := &devcluster.Cluster{Nodes: s.Nodes[:2]}, s.Nodes[2]
	commit := func() {
		client := s.only(s.Nodes[0]).client()
		ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
		defer cancel()
		for _, topic := range topics {
			must(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
		}
	}
	for _, topic := range topics {
		s.createOn(topic, 3, 1, 2)
		s.run("config set topic "+topic+" min.insync.replicas=2", "") // with 1, the leader may be the only one that can be elected
	}
	commit()
	direct := s.only(leader).client()
	listed, err := kadm.NewClient(direct).ListTopics(t.Context())
	must(t, err)
	producer, epoch, err := direct.ProducerID(t.Context())
	must(t, err)
	var builder record.Builder
	builder.Reset(record.BuilderOptions{Idempotent: true, ProducerID: producer, ProducerEpoch: epoch})
	builder.Append(time.Now().UnixMilli(), nil, []byte("in-flight"))
	batch, err := builder.Build()
	must(t, err)
	send := func(ctx context.Context, to *kgo.Broker, topics ...string) error {
		request := kmsg.NewPtrProduceRequest()
		request.Acks, request.TimeoutMillis = -1, 30_000
		for _, topic := range topics {
			request.Topics = append(request.Topics, kmsg.ProduceRequestTopic{Topic: topic, TopicID: listed[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}})
		}
		response, err := request.RequestWith(ctx, to)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	}
	resend := func(topic string) {
		client, attempt := s.only(s.Nodes[0]).client(), 0
		must(t, devcluster.Await(t.Context(), "the resend", func(ctx context.Context) error {
			attempt++
			return send(ctx, client.Broker(attempt%3+1), topic)
		}))
	}
	awaitSalvage := func(want ...string) {
		s.awaitCommand(fmt.Sprint(want), func(context.Context) error {
			var got []string
			for _, e := range runJSON[salvageadmin.Listing](s, "salvage list").Entries {
				got = append(got, e.Topic+" "+e.State())
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				return fmt.Errorf("salvage is %q", got)
			}
			return nil
		})
	}

	for _, n := range followers.Nodes {
		n.Pause() // so that neither fences the other
	}
	followers.Kill()
	var inFlight sync.WaitGroup
	inFlight.Go(func() { _ = send(t.Context(), direct.SeedBrokers()[0], topics...) }) // the crash ends it
	for _, topic := range topics {
		s.awaitCommand("the leader's write", func(context.Context) error {
			if output, _ := s.local("dump " + topic + "-0 --live --records --data-dir " + leader.DataDir); !strings.Contains(output, "in-flight") {
				return fmt.Errorf("the log has %s", output)
			}
			return nil
		})
	}
	s.Kill()
	inFlight.Wait()

	must(t, followers.Start(t.Context()))
	commit()
	resend("early")
	must(t, leader.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.eventually("cluster status", "is healthy")
	awaitSalvage("early replayed", "late accepted")
	t.Log(s.run("cluster status", "broker 3 keeps 1 record(s) in 1 salvaged range(s), because the leader changed"))
	resend("late")
	awaitSalvage("early replayed", "late replayed")
	if status := s.run("cluster status", ""); strings.Contains(status, "salvage") {
		t.Error(status)
	}
}

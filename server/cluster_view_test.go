package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	native "ringlog/client"
	"ringlog/group"
	"ringlog/internal/base/porttest"
	"ringlog/internal/base/stages"
)

// startThree runs a cluster in this process.
func startThree(t *testing.T) []*Server {
	servers, _ := startThreeWith(t, func(int, *Config) {})
	return servers
}

// startThreeWith lets tune change each node's configuration, and returns them for restarts.
func startThreeWith(t *testing.T, tune func(i int, config *Config)) ([]*Server, []Config) {
	configs := make([]Config, 3)
	ports, servers := porttest.Take(t, 6), make([]*Server, 3)
	var starting sync.WaitGroup
	for i := range servers {
		config := testConfig(t, t.TempDir())
		if err := applySettings(&config, fmt.Sprintf("node.id=%d kafka-addr=127.0.0.1:%d peer-addr=127.0.0.1:%d peers=127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d "+
			"native-addr=127.0.0.1:0 offsets.topic.num.partitions=3 ringlog.lag.interval.ms=100 broker.session.timeout.ms=120000 group.initial.rebalance.delay.ms=0",
			i+1, ports[3+i], ports[i], ports[0], ports[1], ports[2])); err != nil {
			t.Fatal(err)
		}
		tune(i, &config)
		configs[i] = config
		starting.Go(func() {
			var err error
			if servers[i], err = Start(t.Context(), config); err != nil {
				t.Error(err)
			}
		})
	}
	if starting.Wait(); t.Failed() {
		t.FailNow()
	}
	t.Cleanup(func() {
		var stopping sync.WaitGroup
		for _, s := range servers {
			stopping.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second) // the last ones cannot hand over
				defer cancel()
				_ = s.Shutdown(ctx)
			})
		}
		stopping.Wait()
	})
	return servers, configs
}

func TestEveryBrokerSeesTheCluster(t *testing.T) {
	t.Parallel()
	servers, ctx := startThree(t), t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	await := func(what string, seen func(*Server) (ok bool, got any)) {
		t.Helper()
		for _, s := range servers {
			check(devcluster.Await(ctx, what, func(context.Context) error {
				if ok, got := seen(s); !ok {
					return fmt.Errorf("broker %d sees %+v", s.config.nodeID, got)
				}
				return nil
			}))
		}
	}
	await("three brokers", func(s *Server) (bool, any) {
		brokers, missing := s.view.Brokers(ctx)
		return len(brokers) == 3 && missing == nil && brokers[2].Node == 3 && brokers[2].DiskBytes > 0, brokers
	})
	producer := client(t, servers[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(producer)
	_, err := admin.CreateTopic(ctx, 3, 3, nil, "orders")
	check(err)
	groups := []string{"a", "b", "c", "\xff"}
	for partition := range int32(3) {
		check(producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: partition, Value: []byte("v")}).FirstErr())
		for _, id := range groups {
			commitOffset(t, admin, id, "orders", partition, 0)
		}
	}
	check(client(t, servers[0], kgo.ConsumerGroup("member"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()).PollFetches(ctx).Err())
	requests := func(s *Server) int64 {
		timed, _ := s.view.Stages(ctx, time.Hour)
		return timed.Cluster[stages.Total].Requests
	}
	await("the timing of Kafka produces", func(s *Server) (bool, any) { return requests(s) >= 3, requests(s) })
	before := requests(servers[0])
	c, err := native.Dial(ctx, native.Config{Brokers: []string{servers[0].NativeAddr()}})
	check(err)
	defer c.Close()
	check(c.CreateTopic(ctx, "native", native.TopicConfig{Partitions: 1}))
	nativeProducer, err := c.NewProducer(ctx, native.ProducerConfig{})
	check(err)
	_, err = nativeProducer.Produce(ctx, native.Record{Topic: "native", Value: []byte("v")})
	check(errors.Join(err, nativeProducer.Close(ctx)))

	await("the timing of a native produce", func(s *Server) (bool, any) { return requests(s) > before, requests(s) })
	await("topics", func(s *Server) (bool, any) {
		topics, _ := s.view.Topics(ctx)
		orders := topics["orders"]
		return orders.Records == 3 && orders.LeaderBytes > 0 && orders.StoredBytes == 3*orders.LeaderBytes, orders
	})
	await("partitions", func(s *Server) (bool, any) {
		partitions, _ := s.view.Partitions(ctx, "orders")
		ok := len(partitions) == 3
		for _, p := range partitions {
			ok = ok && p.Known && p.End == 1 && len(p.Replicas) == 3 && p.Replicas[2].End == 1
		}
		return ok, partitions
	})
	for _, id := range groups {
		await("the lag of "+id, func(s *Server) (bool, any) {
			g, _ := s.view.GroupLag(ctx, id)
			return g != nil && len(g.Topics) == 1 && len(g.Topics[0].Partitions) == 3 && g.Topics[0].Partitions[2].Group == id && g.Topics[0].Partitions[2].Records() == 1, g
		})
	}
	await("all groups", func(s *Server) (bool, any) {
		all, _ := s.view.Lag(ctx)
		positions, _ := s.view.PartitionLag(ctx, "orders", 1)
		return len(all.Groups) == 5 && all.Groups[4].Group == "\xff" && all.Groups[0].Topics[0].Partitions == nil && len(positions) == 5 && positions[0].Partition == 1, positions
	})
	await("rebalances", func(s *Server) (bool, any) {
		rebalances, err := s.view.Rebalances(ctx, "member")
		_, unknown := s.view.Rebalances(ctx, "unknown")
		return len(rebalances) > 0 && errors.Is(unknown, group.ErrGroupNotFound), errors.Join(err, unknown)
	})
	await("history", func(s *Server) (bool, any) {
		history, _ := s.view.History(ctx, time.Minute*10)
		topic, _ := s.view.TopicHistory(ctx, "orders", time.Minute*10)
		lags, _ := s.view.GroupHistory(ctx, "a", time.Minute*10)
		var bytes, topicBytes float64
		for _, p := range history.Cluster {
			bytes += p.BytesIn
		}
		for _, p := range topic {
			topicBytes += p.BytesIn
		}
		return len(history.Brokers) == 3 && topicBytes > 0 && bytes > topicBytes && len(lags) > 0 && lags[len(lags)-1].Lag == 3, []any{history, topic, lags}
	})

	stop(t, servers[2])
	servers = servers[:2]
	await("the stopped broker", func(s *Server) (bool, any) {
		brokers, missing := s.view.Brokers(ctx)
		return len(brokers) == 2 && len(missing) == 1 && strings.HasPrefix(missing[0].String(), "broker 3 is "), missing
	})
}

package replicationtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

func TestMain(m *testing.M) { ringlogtest.SmokeMain(m) }

const (
	topic      = "orders"
	partitions = 6
	records    = 600 // per call of produce
)

// site is three broker processes in three racks.
type site struct {
	*testing.T
	*devcluster.Cluster
	ctx   context.Context
	admin *kadm.Client
}

func startSite(t *testing.T) *site {
	ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
	t.Cleanup(cancel)
	cluster, err := devcluster.New(devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 3, BasePort: ringlogtest.ClusterPorts(t),
		Settings: []string{"ringlog.journal.bytes=4MiB", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0", "ringlog.lag.interval.ms=200"},
		OnExit:   func(_ *devcluster.Node, err error) { t.Error(err) },
	})
	s := &site{T: t, Cluster: cluster, ctx: ctx}
	s.check(err)
	for _, node := range s.Nodes {
		node.Argv = append(node.Argv, "--set", fmt.Sprint("broker.rack=rack", node.ID))
	}
	t.Cleanup(s.Kill)
	s.check(s.Start(ctx))
	s.check(s.AwaitInSync(ctx))
	s.admin = kadm.NewClient(s.client())
	_, err = s.admin.CreateTopic(ctx, partitions, 3, nil, topic)
	s.check(err)
	return s
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Brokers()...), kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))...)
	s.check(err)
	s.Cleanup(client.Close)
	return client
}

func (s *site) produce(value string) {
	var all []*kgo.Record
	for i := range int32(records) {
		all = append(all, &kgo.Record{Topic: topic, Partition: i % partitions, Value: []byte(value)})
	}
	s.check(s.client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(s.ctx, all...).FirstErr())
}

// consume expects the records of one call of produce.
func (s *site) consume(client *kgo.Client, value string) {
	s.Helper()
	for count := 0; count < records; {
		for r := range client.PollFetches(s.ctx).RecordsAll() {
			if count++; string(r.Value) != value {
				s.Fatalf("offset %d of partition %d is %q, want %q", r.Offset, r.Partition, r.Value, value)
			}
		}
		s.check(s.ctx.Err())
	}
}

func (s *site) get(node *devcluster.Node, path string) string {
	response, err := http.Get("http://" + node.Admin + path)
	s.check(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	s.check(err)
	return string(body)
}

func (s *site) sum(metric string) (total float64) {
	for _, node := range s.Nodes {
		value, err := strconv.ParseFloat(regexp.MustCompile(`\nringlog_` + metric + ` (\S+)`).FindStringSubmatch(s.get(node, "/metrics"))[1], 64)
		s.check(err)
		total += value
	}
	return total
}

func TestGroupsKeepTheirOffsetsAcrossFailover(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	consumeInGroups := func(value string) {
		//lint:ignore SA1029 franz-go defines this key
		nextGeneration := context.WithValue(s.ctx, "opt_in_kafka_next_gen_balancer_beta", true)
		for group, ctx := range map[string]context.Context{"classic": s.ctx, "consumer": nextGeneration} {
			client := s.client(kgo.WithContext(ctx), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
			s.consume(client, value)
			s.check(client.CommitUncommittedOffsets(s.ctx))
			client.Close()
		}
	}
	s.produce("first")
	consumeInGroups("first")
	if listed, err := s.admin.ListGroupsByType(s.ctx, []string{"consumer"}); err != nil || len(listed) != 1 {
		t.Fatalf("groups of the consumer protocol: %v, %v", listed, err)
	}
	s.produce("second")
	for _, node := range s.Nodes {
		s.check(devcluster.Await(s.ctx, "the lag over all leaders", func(context.Context) error {
			if body := s.get(node, "/v1/lag?cluster=true"); strings.Count(strings.ReplaceAll(body, " ", ""), fmt.Sprint(`"lag":`, records)) != 2 {
				return errors.New(body)
			}
			return nil
		}))
	}
	s.Nodes[s.admin.FindGroupCoordinators(s.ctx, "classic")["classic"].NodeID-1].Kill()
	consumeInGroups("second")
}

func TestRefilledReplicasServeTheirRack(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.produce("deleted")
	ends, err := s.admin.ListEndOffsets(s.ctx, topic)
	s.check(errors.Join(err, ends.Error()))
	deleted, err := s.admin.DeleteRecords(s.ctx, ends.Offsets())
	s.check(errors.Join(err, deleted.Error()))
	s.produce("kept")

	node := s.Nodes[2]
	node.Kill()
	manifests, _ := filepath.Glob(filepath.Join(node.DataDir, "*", "*", "log.meta"))
	for _, manifest := range manifests {
		s.check(os.RemoveAll(filepath.Dir(manifest)))
	}
	s.check(node.Start(s.ctx))
	s.check(s.AwaitInSync(s.ctx))
	if repairs := s.sum("replication_repairs_total"); repairs != partitions {
		t.Fatalf("%v repairs after removing %d logs", repairs, len(manifests))
	}

	client := s.client(kgo.ConsumeTopics(topic), kgo.Rack("rack3"))
	s.consume(client, "kept")
	s.produce("live")
	s.consume(client, "live")
	if same, cross := s.sum("fetch_same_rack_bytes_total"), s.sum("fetch_cross_rack_bytes_total"); same == 0 || cross > 0 {
		t.Fatalf("%v bytes stayed in the rack, %v crossed", same, cross)
	}
	if health := s.sum("healthy"); health != 3 {
		t.Fatalf("%v healthy brokers: %s", health, s.get(node, "/healthz"))
	}
}

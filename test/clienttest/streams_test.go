package clienttest

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

// streamsSite is a cluster for StreamsCount.java, with the input that was sent and the counts that came back.
type streamsSite struct {
	*testing.T
	*devcluster.Cluster
	ctx        context.Context
	client     *kgo.Client
	sent, read int
	counts     map[string]uint64
}

const streamsWords = 10

func startStreamsSite(t *testing.T) *streamsSite {
	if *installed == "" {
		t.Skip(noClients)
	}
	requireClient(t, java("java", ""))
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	t.Cleanup(cancel)
	cluster := ringlogtest.StartCluster(t, 3, "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		"group.streams.session.timeout.ms=15000", "group.streams.heartbeat.interval.ms=500", "group.streams.num.standby.replicas=1")
	s := &streamsSite{T: t, Cluster: cluster, ctx: ctx, client: committedReader(t, "out", cluster.Brokers()...), counts: map[string]uint64{}}
	check(t, must(kadm.NewClient(s.client).CreateTopics(ctx, 4, 3, nil, "in", "out")).Error())
	return s
}

func (s *streamsSite) instance(n int) (kill func()) {
	return launch(s.T, append(java("java", "StreamsCount"), strings.Join(s.Brokers(), ","), s.TempDir(), fmt.Sprint("localhost:", n)))
}

func (s *streamsSite) await(state string, members int) (described kmsg.StreamsGroupDescribeResponseGroup) {
	check(s.T, devcluster.Await(s.ctx, state, func(ctx context.Context) error {
		response, err := s.client.Broker(int(s.coordinator())).Request(ctx, &kmsg.StreamsGroupDescribeRequest{Groups: []string{"counts"}})
		if err != nil {
			return err
		}
		if described = response.(*kmsg.StreamsGroupDescribeResponse).Groups[0]; described.State != state || len(described.Members) != members {
			return fmt.Errorf("state %q, %d members, error %v", described.State, len(described.Members), kerr.ErrorForCode(described.ErrorCode))
		}
		return nil
	}))
	s.Logf("%s with %d members at epoch %d", state, members, described.Epoch)
	return described
}

func (s *streamsSite) coordinator() int32 {
	return kadm.NewClient(s.client).FindGroupCoordinators(s.ctx, "counts")["counts"].NodeID
}

// count sends records, runs fault while some are unprocessed, and expects every word's count to rise by one per record.
func (s *streamsSite) count(fault func()) {
	for batch := range 20 {
		if batch == 10 {
			fault()
		}
		var records []*kgo.Record
		for range 10 * streamsWords {
			records = append(records, &kgo.Record{Topic: "in", Partition: int32(s.sent % 4), Value: fmt.Append(nil, s.sent%streamsWords)})
			s.sent++
		}
		check(s.T, s.client.ProduceSync(s.ctx, records...).FirstErr())
	}
	for ; s.read < s.sent; check(s.T, s.ctx.Err()) {
		for r := range s.client.PollFetches(s.ctx).RecordsAll() {
			word, got := string(r.Key), binary.BigEndian.Uint64(r.Value)
			if got != s.counts[word]+1 || got > uint64(s.sent/streamsWords) {
				s.Fatalf("word %s has count %d after %d; it was sent %d times", word, got, s.counts[word], s.sent/streamsWords)
			}
			s.counts[word], s.read = got, s.read+1
		}
	}
	s.Logf("%d counts are exact", s.read)
}

func TestStreamsGroupCountsExactlyOnce(t *testing.T) {
	s := startStreamsSite(t)
	kill := s.instance(1)
	s.instance(2)
	for _, member := range s.await("Stable", 2).Members {
		if len(member.Assignment.ActiveTasks) != 2 || len(member.Assignment.StandbyTasks) != 1 {
			t.Errorf("want active tasks of both subtopologies and standbys of the stateful one: %+v", member.Assignment)
		}
	}
	s.count(func() {})
	s.count(kill)
	s.await("Stable", 1)
	s.instance(3)
	s.await("Stable", 2)
	coordinator := s.coordinator()
	s.count(func() {
		s.Nodes[slices.IndexFunc(s.Nodes, func(n *devcluster.Node) bool { return int(n.ID) == int(coordinator) })].Kill()
	})
	s.await("Stable", 2)
	s.count(func() {}) // late duplicates would show here
}

func TestStreamsGroupsTool(t *testing.T) {
	s := startStreamsSite(t)
	expect := func(arguments string, code int, says ...string) {
		t.Log(arguments)
		runTools(t, []tool{{"streams.StreamsGroupCommand", arguments, code, says}}, "--bootstrap-server", s.Nodes[0].Kafka)
	}
	kill := s.instance(1)
	s.count(func() {})
	const repartition, reset = "counts-words-repartition", "--reset-offsets --group counts "
	expect("--list --state Stable", 0, "counts")
	expect("--describe --all-groups --offsets --verbose", 0, repartition, "500")
	expect("--describe --group counts --state --verbose", 0, "Stable")
	expect("--describe --group counts --members --verbose", 0, "0:[0,1,2,3]")
	expect("--describe --group counts --topology", 1, "No topology description")
	kill()
	s.await("Empty", 0)
	file := filepath.Join(t.TempDir(), "offsets.csv")
	check(t, os.WriteFile(file, []byte("in,0,77\n"), 0o644))
	expect(reset+"--input-topic in:0 --to-offset 123 --execute --export", 0, "in,0,123")
	for _, c := range [][2]string{{"--to-current", "123"}, {"--shift-by -3", "120"}, {"--to-earliest", "0"}, {"--to-latest", "500"},
		{"--by-duration PT1H", "0"}, {"--to-datetime 2020-01-01T00:00:00.000", "0"}, {"--from-file " + file, "77"}} {
		expect(reset+"--all-input-topics --dry-run --export "+c[0], 0, "in,0,"+c[1])
	}
	expect("--delete-offsets --group counts --input-topic in", 0, "Successful")
	expect(reset+"--input-topic in --to-earliest --execute --delete-internal-topic "+repartition, 0)
	expect("--delete --group counts --delete-all-internal-topics", 0, "successful")
	admin := kadm.NewClient(committedReader(t, "in", s.Brokers()...))
	if topics, groups := must(admin.ListTopics(s.ctx)).Names(), must(admin.ListGroups(s.ctx)); len(topics) != 2 || len(groups) != 0 {
		t.Errorf("topics %v and groups %v are left", topics, groups)
	}
}

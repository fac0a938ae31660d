package opstest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

var (
	lagTopics     = flag.Int("lag-topics", 8000, "topics in BenchmarkClusterLag")
	lagPartitions = flag.Int("lag-partitions", 3, "partitions of each topic in BenchmarkClusterLag")
	lagGroups     = flag.Int("lag-groups", 10_000, "groups in BenchmarkClusterLag, each of which reads one topic")
)

// startLaggingSite returns when every broker's groups have been sampled. Each is one record behind in every partition of its topic.
func startLaggingSite(t testing.TB, topics, partitions, groups int, settings ...string) *site {
	s, ctx := &site{Cluster: ringlogtest.StartCluster(t, 3, settings...), t: t}, t.Context()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	must(t, err)
	defer client.Close()
	admin, names := kadm.NewClient(client), make([]string, topics)
	admin.SetTimeoutMillis(int32(devcluster.Timeout.Milliseconds()))
	var records []*kgo.Record
	for i := range names {
		names[i] = fmt.Sprint("topic-", i)
		for partition := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: names[i], Partition: partition, Value: []byte("v")})
		}
	}
	for some := range slices.Chunk(names, max(3000/partitions, 1)) {
		created, err := admin.CreateTopics(ctx, int32(partitions), 1, nil, some...)
		must(t, err)
		must(t, created.Error())
	}
	must(t, client.ProduceSync(ctx, records...).FirstErr())
	var commits sync.WaitGroup
	const committers = 32
	for first := range committers {
		commits.Go(func() {
			for group := first; group < groups; group += committers {
				var offsets kadm.Offsets
				for partition := range int32(partitions) {
					offsets.AddOffset(names[group%topics], partition, 0, -1)
				}
				if err := devcluster.Await(ctx, "a commit", func(ctx context.Context) error {
					return admin.CommitAllOffsets(ctx, fmt.Sprint("group-", group), offsets)
				}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	commits.Wait()
	must(t, devcluster.Await(ctx, "the samples of all groups", func(context.Context) error {
		if lag, err := clusterLag(s.Nodes[0]); err != nil || lag != groups*partitions {
			_ = pacing.Sleep(ctx, time.Duration(groups)*time.Second/5000) // leave the CPU to the brokers
			return fmt.Errorf("the total lag is %d: %v", lag, err)
		}
		return nil
	}))
	return s
}

type lagPage struct {
	Groups []struct{ Topics []struct{ Lag int } }
	Next   string
}

func getLagPage(n *devcluster.Node, query string) (page lagPage, err error) {
	response, err := http.Get("http://" + n.Admin + "/v1/lag?cluster=true&" + query)
	if err != nil {
		return page, err
	}
	defer response.Body.Close()
	return page, json.NewDecoder(response.Body).Decode(&page)
}

// clusterLag returns the lag of all groups together.
func clusterLag(n *devcluster.Node) (total int, err error) {
	for page := (lagPage{}); ; {
		if page, err = getLagPage(n, "limit=1000&after="+page.Next); err != nil {
			return 0, err
		}
		for _, g := range page.Groups {
			for _, topic := range g.Topics {
				total += topic.Lag
			}
		}
		if page.Next == "" {
			return total, nil
		}
	}
}

// lagRows runs `ringlog lag` and returns the group, topic, partition and lag of each row, sorted, and its notes.
func (s *site) lagRows(flags string) (rows []string, notes string) {
	argv := s.argv("lag --admin " + s.Nodes[1].Admin + " " + flags)
	var stderr strings.Builder
	command := exec.CommandContext(s.t.Context(), argv[0], argv[1:]...)
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		s.t.Fatalf("%v: %s", err, &stderr)
	}
	for line := range strings.Lines(string(output)) {
		if strings.HasPrefix(line, "group-") {
			rows = append(rows, strings.Join(strings.Fields(line)[:4], " "))
		}
	}
	slices.Sort(rows)
	return rows, stderr.String()
}

func TestLargeLagReportReusesTheBrokersSamples(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startLaggingSite(t, 2, 10, 200, "offsets.topic.num.partitions=3", "ringlog.lag.interval.ms=500")
	const note = "the brokers sampled these figures"
	sampled, notes := s.lagRows("--interval 1ms")
	if len(sampled) != 2000 || strings.Contains(notes, note) {
		t.Fatalf("with --interval: %d rows, %s", len(sampled), notes)
	}
	var late kadm.Offsets // usually newer than the brokers' samples
	late.AddOffset("topic-0", 0, 0, -1)
	must(t, kadm.NewClient(s.client()).CommitAllOffsets(t.Context(), "group-late", late))
	must(t, devcluster.Await(t.Context(), "a report from the brokers' samples", func(context.Context) error {
		if rows, notes := s.lagRows(""); !strings.Contains(notes, note) || len(rows) != 2010 || !slices.Equal(rows[:2000], sampled) {
			return fmt.Errorf("%d rows, %s", len(rows), notes)
		}
		return nil
	}))
	s.eventually("lag --json --admin "+s.Nodes[1].Admin, `"sampled_at"`)
	if rows, notes := s.lagRows("group-7"); len(rows) != 10 || strings.Contains(notes, note) {
		t.Errorf("a small group has %d rows: %s", len(rows), notes)
	}
}

// BenchmarkClusterLag times requests to a cluster of three, each after the brokers' caches have expired.
func BenchmarkClusterLag(b *testing.B) {
	began := time.Now()
	s := startLaggingSite(b, *lagTopics, *lagPartitions, *lagGroups)
	b.Logf("%d groups, %d partitions, %d offsets; setup took %.0f s", *lagGroups, *lagTopics**lagPartitions, *lagGroups**lagPartitions, time.Since(began).Seconds())
	cases := []struct {
		name string
		run  func()
		took []float64
	}{
		{name: "first page of /v1/lag?cluster=true", run: func() {
			if page, err := getLagPage(s.Nodes[2], "limit=100"); err != nil || len(page.Groups) == 0 {
				b.Fatalf("%d groups: %v", len(page.Groups), err)
			}
		}},
		{name: "ringlog lag", run: func() {
			if rows, notes := s.lagRows(""); len(rows) != *lagGroups**lagPartitions {
				b.Fatalf("%d rows: %s", len(rows), notes)
			}
		}},
		{name: "ringlog lag --json", run: func() {
			if rows := strings.Count(s.run("lag --json --admin "+s.Nodes[1].Admin, ""), `"partition"`); rows != *lagGroups**lagPartitions {
				b.Fatalf("%d rows", rows)
			}
		}},
	}
	for range 5 {
		for i := range cases {
			must(b, pacing.Sleep(b.Context(), 3*time.Second))
			began := time.Now()
			cases[i].run()
			cases[i].took = append(cases[i].took, time.Since(began).Seconds())
		}
	}
	for _, c := range cases {
		slices.Sort(c.took)
		b.Logf("%s: median %.2f s (%.2f to %.2f)", c.name, c.took[2], c.took[0], c.took[4])
	}
}

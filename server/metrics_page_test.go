package server

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/lag"
)

var rewrite = flag.Bool("rewrite", false, "make the pages of docs anew")

// metricFamily is one metric as a running broker exports it.
type metricFamily struct {
	name, kind, help, kafka string
	labels                  []string
}

// usedBroker is a broker that was used in every way that makes a metric appear.
func usedBroker(t *testing.T) *Server {
	t.Helper()
	config := testConfig(t, t.TempDir())
	config.MetricPartitionsMax = 10
	config.LagInterval = 100 * time.Millisecond
	mustSucceed(t, applySettings(&config, "group.initial.rebalance.delay.ms=0 offsets.topic.num.partitions=2"))
	s := start(t, config)
	admin := kadm.NewClient(client(t, s))
	if _, err := admin.CreateTopic(t.Context(), 2, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := client(t, s).ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	member := client(t, s, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	if err := member.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// fallBehind has a group read nothing of what usedBroker produced, and waits until the broker knows what that means.
func fallBehind(t *testing.T, s *Server) {
	t.Helper()
	admin := kadm.NewClient(client(t, s))
	for partition := range int32(2) { // the record is in one of them
		commitOffset(t, admin, "idle", "orders", partition, 0)
	}
	if _, err := admin.AlterShareGroupOffsets(t.Context(), "queue", kadm.Offsets{"orders": {0: {}}}); err != nil {
		t.Fatal(err)
	}
	awaitLag(t, s, "queue", func(*lag.TopicStanding) bool { return len(s.broker.CoordinatedQueues()) > 0 })
	awaitLag(t, s, "idle", func(topic *lag.TopicStanding) bool { return topic.LossAt != nil })
	awaitLag(t, s, "billing", func(topic *lag.TopicStanding) bool { return topic.Change != nil && topic.Drain != nil })
}

// described matches what prometheus.Desc says of itself: it has no other way.
var described = regexp.MustCompile(`^Desc\{fqName: "(.*?)", .*variableLabels: \{(.*?)\}\}$`)

var kafkaName = regexp.MustCompile(` \(Kafka: ([^)]*)\)`)

// exported lists what a broker exports, whoever collects it, by name.
func exported(t *testing.T, s *Server) (families []metricFamily) {
	t.Helper()
	gathered, err := s.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]metricFamily{}
	for _, family := range gathered {
		f := metricFamily{name: family.GetName(), kind: strings.ToLower(family.GetType().String()), help: family.GetHelp()}
		if found := kafkaName.FindStringSubmatch(f.help); found != nil {
			f.help, f.kafka = strings.Replace(f.help, found[0], "", 1), found[1]
		}
		seen[f.name] = f
	}
	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		s.registry.Describe(descriptions)
	}()
	for description := range descriptions {
		match := described.FindStringSubmatch(description.String())
		if match == nil {
			t.Fatalf("a description is not understood: %s", description)
		}
		f, found := seen[match[1]]
		if !found {
			t.Errorf("%s is described, but the broker of this test does not export it: have usedBroker do what makes it appear", match[1])
		}
		if match[2] != "" {
			f.labels = strings.Split(match[2], ",")
		}
		delete(seen, f.name)
		families = append(families, f)
	}
	for name := range seen {
		t.Errorf("%s is exported and not described: its collector's Describe lacks it", name)
	}
	slices.SortFunc(families, func(a, b metricFamily) int { return strings.Compare(a.name, b.name) })
	return families
}

// metricTables shows metrics by what they are about, which is their second word. It only names those of every Go process.
func metricTables(families []metricFamily) string {
	about := func(f *metricFamily) string {
		words := strings.SplitN(f.name, "_", 3)
		return words[0] + "_" + words[1]
	}
	count := map[string]int{}
	for i := range families {
		count[about(&families[i])]++
	}
	tables := map[string]*strings.Builder{}
	var standard []string
	for i := range families {
		f := &families[i]
		if !strings.HasPrefix(f.name, "ringlog_") {
			standard = append(standard, "`"+f.name+"`")
			continue
		}
		title := about(f)
		if count[title] == 1 {
			title = "ringlog" // one of a kind
		}
		if tables[title] == nil {
			tables[title] = new(strings.Builder)
			fmt.Fprintf(tables[title], "\n### %s\n\n| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n", title)
		}
		meaning := strings.ReplaceAll(f.help, "|", `\|`)
		if f.kafka != "" {
			meaning += " Kafka: " + f.kafka + "."
		}
		fmt.Fprintf(tables[title], "| `%s` | %s | %s | %s |\n", f.name, f.kind, strings.Join(f.labels, ", "), meaning)
	}
	var page strings.Builder
	names := make([]string, 0, len(tables))
	for name := range tables {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		page.WriteString(tables[name].String())
	}
	fmt.Fprintf(&page, "\n### Go and the process\n\nThese are the standard metrics of the Prometheus Go client; `/metrics` has their types and help texts.\n\n%s.\n", strings.Join(standard, ", "))
	return page.String()
}

// comparePage holds the made part of a page, which begins with a heading, against what it should be. -rewrite makes it anew.
func comparePage(t *testing.T, path, heading, made string) {
	t.Helper()
	kept, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text, _, found := strings.Cut(string(kept), heading)
	if !found {
		t.Fatalf("%s has no line %q", path, heading)
	}
	if made = text + heading + made; made == string(kept) || t.Failed() {
		return
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(made), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	old := strings.Split(string(kept), "\n")
	for _, line := range strings.Split(made, "\n") {
		if !slices.Contains(old, line) {
			t.Errorf("missing: %s", line)
		}
	}
	t.Errorf("%s is not what a broker shows: go test ./server -run Page -rewrite", path)
}

// docs/reference/metrics.md lists what a running broker exports, no more and no less.
func TestTheMetricsPageListsWhatIsExported(t *testing.T) {
	s := usedBroker(t)
	fallBehind(t, s)
	comparePage(t, "../docs/reference/metrics.md", "## Reference\n",
		"\nGenerated by `make docs`.\n"+metricTables(exported(t, s)))
}

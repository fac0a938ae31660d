package consoletest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	testenv.AvoidHugePages()
	ringlogtest.Main(m)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a cluster of three with a Kafka client.
type site struct {
	*devcluster.Cluster
	t     testing.TB
	kafka *kgo.Client
	admin *kadm.Client
}

func startSite(t testing.TB, settings ...string) *site {
	s := &site{t: t, Cluster: ringlogtest.StartCluster(t, 3,
		append([]string{"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0"}, settings...)...)}
	s.kafka = s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.admin = kadm.NewClient(s.kafka)
	s.admin.SetTimeoutMillis(int32(devcluster.Timeout.Milliseconds()))
	return s
}

func (s *site) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Brokers()...), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.ProducerBatchMaxBytes(2<<20))...)
	must(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *site) await(what string, check func() error) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), what, func(context.Context) error { return check() }))
}

// awaitSlowly is for a check that is expensive, or that waits for the brokers' next sample.
func awaitSlowly(t testing.TB, what string, check func() error) {
	t.Helper()
	var pause time.Duration
	must(t, devcluster.Await(t.Context(), what, func(ctx context.Context) error {
		if err := pacing.Sleep(ctx, pause); err != nil {
			return err
		}
		pause = min(pause+200*time.Millisecond, time.Second)
		return check()
	}))
}

// create returns when the consoles of all nodes know the topic.
func (s *site) create(topic string, partitions int32, configs map[string]*string) {
	s.t.Helper()
	_, err := s.admin.CreateTopic(s.t.Context(), partitions, 3, configs, topic)
	must(s.t, err)
	for node := range s.Nodes {
		s.await("the topic", func() error { return s.get(node, "topic-config?topic="+topic, new(any)) })
	}
}

func (s *site) produce(records ...*kgo.Record) {
	s.t.Helper()
	must(s.t, s.kafka.ProduceSync(s.t.Context(), records...).FirstErr())
}

// commit sets a group's offsets in the first partitions of a topic.
func (s *site) commit(group, topic string, at ...int64) {
	var offsets kadm.Offsets
	for partition, offset := range at {
		offsets.AddOffset(topic, int32(partition), offset, -1)
	}
	if err := devcluster.Await(s.t.Context(), "a commit", func(ctx context.Context) error { return s.admin.CommitAllOffsets(ctx, group, offsets) }); err != nil {
		s.t.Error(err)
	}
}

func (s *site) ui(page string) string { return "http://" + s.Nodes[0].Admin + "/ui/" + page }

func (s *site) api(node int, path string) string {
	return "http://" + s.Nodes[node].Admin + "/v1/console/" + path
}

func body(response *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.2000s", response.Status, text)
	}
	return text, err
}

// get decodes the data of a page, from the node with an index.
func (s *site) get(node int, path string, data any) error {
	text, err := body(http.Get(s.api(node, path)))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &struct{ Data any }{data})
}

func (s *site) post(node int, path string, form url.Values) (string, error) {
	text, err := body(http.PostForm(s.api(node, path), form))
	return string(text), err
}

package tiertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	topic       = "orders"
	firstMillis = 1_700_000_000_000
	// perSegment is about how many records fill a segment.
	perSegment = 100
)

var tiered = []string{"remote.storage.enable=true", "local.retention.bytes=1"}

// site is a standalone broker or a cluster, with one partition whose record n has value(n) and timestamp firstMillis+n.
type site struct {
	testing.TB
	store                     *store
	single                    *ringlogtest.Broker
	cluster                   *devcluster.Cluster
	brokers                   []string
	native, adminAPI, objects string
	ctx                       context.Context
	admin                     *kadm.Client
	producer                  *kgo.Client
	produced                  int64
}

func startSite(t testing.TB, store *store, nodes int, configs ...string) *site {
	ringlogtest.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*devcluster.Timeout)
	t.Cleanup(cancel)
	s := &site{TB: t, store: store, ctx: ctx}
	settings := []string{"ringlog.remote.url=" + store.config.URL, "ringlog.remote.endpoint=" + store.proxy, "ringlog.remote.region=" + region,
		"remote.log.manager.task.interval.ms=50", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=" + testenv.Volume("1", "50"), "ringlog.lag.interval.ms=100"}
	if !testenv.Soak() && ringlogtest.ShardSettings() == nil {
		settings = append(settings, "shards=1") // enough for one partition, and cheaper to start
	}
	if nodes == 1 {
		var options ringlogtest.Options
		for _, setting := range settings {
			options.Flags = append(options.Flags, "--set", setting)
		}
		options.Flags = append(options.Flags, store.flags...)
		s.single, s.native = ringlogtest.StartNative(t, options)
		s.brokers, s.adminAPI = []string{s.single.Address}, s.single.AdminAddress
	} else {
		s.cluster = ringlogtest.StartCluster(t, nodes, settings...)
		s.brokers, s.adminAPI, s.native = s.cluster.Brokers(), s.cluster.Nodes[0].Admin, s.cluster.Nodes[0].Native
	}
	s.admin, s.producer = kadm.NewClient(s.client()), s.client()
	created, err := s.admin.CreateTopic(ctx, 1, int16(nodes), map[string]*string{"segment.bytes": new("1048576")}, topic)
	check(t, err)
	metadata, err := s.admin.BrokerMetadata(ctx)
	check(t, errors.Join(err, s.alter(configs...)))
	s.objects = fmt.Sprintf("%s/%x/", metadata.Cluster, created.ID[:])
	return s
}

func (s *site) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(s.brokers...), kgo.MetadataMinAge(50 * time.Millisecond), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(100_000), kgo.ProducerLinger(0)}, options...)...)
	check(s, err)
	s.Cleanup(client.Close)
	return client
}

// alter repeats a change whose probe of the store timed out, which a busy machine can cause.
func (s *site) alter(configs ...string) error {
	for {
		err := s.alterOnce(configs...)
		timedOut := err != nil && strings.Contains(err.Error(), context.DeadlineExceeded.Error())
		if !timedOut || s.ctx.Err() != nil {
			return err
		}
	}
}

func (s *site) alterOnce(configs ...string) error {
	var changes []kadm.AlterConfig
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	responses, err := s.admin.AlterTopicConfigs(s.ctx, changes, topic)
	if err == nil && responses[0].Err != nil {
		return fmt.Errorf("%w: %s", responses[0].Err, responses[0].ErrMessage)
	}
	return err
}

func value(n int64) string { return strings.Repeat(fmt.Sprintf("%010d", n), 1000) }

func (s *site) produce(count int) {
	var records []*kgo.Record
	for range count {
		records = append(records, &kgo.Record{Value: []byte(value(s.produced)), Timestamp: time.UnixMilli(firstMillis + s.produced)})
		s.produced++
	}
	check(s, s.producer.ProduceSync(s.ctx, records...).FirstErr())
}

// expectAll checks that the partition holds exactly the records from offset on.
func (s *site) expectAll(offset int64, options ...kgo.Opt) {
	s.Helper()
	client := s.client(append(options, kgo.ConsumeTopics(topic))...)
	defer client.Close()
	for offset < s.produced {
		fetches := client.PollFetches(s.ctx)
		check(s, fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset != offset || string(r.Value) != value(offset) {
				s.Fatalf("got %.10s at offset %d, want offset %d", r.Value, r.Offset, offset)
			}
			offset++
		}
	}
}

// offset retries the error that a leader returns until it has checked the store.
func (s *site) offset(timestamp int64) int64 {
	s.Helper()
	var listed kadm.ListedOffsets
	var err error
	s.await("a listed offset", func() (bool, any) {
		listed, err = s.admin.ListOffsetsAfterMilli(s.ctx, timestamp, topic)
		err = errors.Join(err, listed.Error())
		return !errors.Is(err, kerr.KafkaStorageError), err
	})
	check(s, err)
	return listed[topic][0].Offset
}

func (s *site) cli(args ...string) (string, error) {
	command := exec.CommandContext(s.ctx, ringlogtest.Binary(s), args...)
	command.Env = []string{"RINGLOG_ADMIN=" + s.adminAPI, "RINGLOG_BROKERS=" + strings.Join(s.brokers, ","),
		"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey}
	output, err := command.Output()
	return string(output), err
}

func (s *site) await(what string, done func() (bool, any)) {
	s.Helper()
	check(s, devcluster.Await(s.ctx, what, func(context.Context) error {
		if ok, state := done(); !ok {
			return fmt.Errorf("%+v", state)
		}
		return nil
	}))
}

func (s *site) awaitStatus(what string, done func(tier.Status) bool) tier.Status {
	s.Helper()
	var status tier.Status
	check(s, devcluster.Await(s.ctx, what, func(ctx context.Context) (err error) {
		if status, err = s.status(ctx); err == nil && !done(status) {
			err = fmt.Errorf("%+v", status)
		}
		return err
	}))
	return status
}

// status requests what `ringlog tier status` prints, without the cost of starting a process.
func (s *site) status(ctx context.Context) (tier.Status, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.adminAPI+"/v1/tier", http.NoBody)
	check(s, err)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return tier.Status{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	var page tier.StatusPage
	if err != nil || json.Unmarshal(body, &page) != nil || len(page.Partitions) == 0 {
		return tier.Status{}, fmt.Errorf("%s: %s: %v", response.Status, body, err)
	}
	return page.Partitions[0], nil
}

// awaitCommand runs a command until done accepts its result. It polls slowly, because each attempt starts a process.
func (s *site) awaitCommand(what string, done func(output string, err error) bool, args ...string) {
	s.Helper()
	check(s, devcluster.Await(s.ctx, what, func(ctx context.Context) error {
		output, err := s.cli(args...)
		if done(output, err) {
			return nil
		}
		return errors.Join(errors.New(output), err, pacing.Sleep(ctx, time.Second))
	}))
}

// awaitRemote waits until only the active segment is local, and the store holds nothing but the catalogue and its segments.
func (s *site) awaitRemote() tier.Status {
	s.Helper()
	return s.awaitStatus("upload and cleanup", func(p tier.Status) bool {
		return p.LocalStart == p.RemoteEnd && p.LocalStart >= s.produced-perSegment-5 && p.BacklogBytes == 0 && int64(len(s.list())) == p.RemoteSegments+1
	})
}

func (s *site) list() []objstore.Object {
	objects, err := s.store.List(s.ctx, s.objects)
	check(s, err)
	return objects
}

func (s *site) awaitNoObjects() {
	s.Helper()
	s.await("an empty store", func() (bool, any) { return len(s.list()) == 0, s.list() })
}

func (s *site) leader() *devcluster.Node {
	return s.cluster.Nodes[s.awaitStatus("a leader", func(p tier.Status) bool { return p.LocalStart >= 0 }).Leader-1]
}

func (s *site) revive(node *devcluster.Node) {
	check(s, node.Start(s.ctx))
	check(s, s.cluster.AwaitInSync(s.ctx))
}

func (s *site) contains(got any, want string) {
	s.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		s.Fatalf("got %.2000v, want %q", got, want)
	}
}

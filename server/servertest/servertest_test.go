package servertest_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/extension"
	"ringlog/server/servertest"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, c *servertest.Cluster, id int, value string) {
	t.Helper()
	_, err := c.Server(id).Log().Append(t.Context(), "notes", 0, extension.Record{Value: []byte(value)})
	check(t, err)
}

// readers connect, join a new group and read count values.
var readers = map[string]func(ctx context.Context, t testing.TB, c *servertest.Cluster, count int) []string{
	"franz-go": func(ctx context.Context, t testing.TB, c *servertest.Cluster, count int) (values []string) {
		consumer, err := kgo.NewClient(kgo.SeedBrokers(c.KafkaAddrs()...), kgo.DialTLSConfig(c.TLSConfig()), kgo.ConsumerGroup("kafka"), kgo.ConsumeTopics("notes"))
		check(t, err)
		t.Cleanup(consumer.Close)
		for len(values) < count {
			fetches := consumer.PollFetches(ctx)
			check(t, fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		}
		return values
	},
	"native": func(ctx context.Context, t testing.TB, c *servertest.Cluster, count int) (values []string) {
		native, err := client.Dial(ctx, client.Config{Brokers: c.NativeAddrs(), TLS: c.TLSConfig()})
		check(t, err)
		t.Cleanup(native.Close)
		consumer, err := native.NewConsumer(ctx, client.ConsumerConfig{Group: "native", Topics: []string{"notes"}})
		check(t, err)
		t.Cleanup(func() { check(t, consumer.Close(context.Background())) })
		for len(values) < count {
			records, err := consumer.Poll(ctx)
			check(t, err)
			for _, r := range records {
				values = append(values, string(r.Value))
			}
		}
		return values
	},
}

func expectValues(t testing.TB, c *servertest.Cluster, reader string, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if got := readers[reader](ctx, t, c, len(want)); !slices.Equal(got, want) {
		t.Errorf("%s read %q, want %q", reader, got, want)
	}
}

func TestBrokerKeepsDataAcrossRestart(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, servertest.Options{})
	write(t, c, 1, "before")
	old := c.Server(1)
	if c.Restart(1, 1); old.Ready() {
		t.Error("the old server still runs")
	}
	write(t, c, 1, "after")
	for reader := range readers {
		expectValues(t, c, reader, "before", "after")
	}
}

func TestClusterServesWithANodeStopped(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, servertest.Options{Nodes: 3})
	write(t, c, 1, "all")
	c.Stop(1)
	if conn, err := net.Dial("tcp", c.KafkaAddrs()[0]); err == nil {
		conn.Close()
		t.Error("the stopped node accepts connections")
	}
	write(t, c, 2, "two")
	c.Restart(1)
	write(t, c, 1, "again")
	for reader := range readers {
		expectValues(t, c, reader, "all", "two", "again")
	}
}

func TestWholeClusterRestarts(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, servertest.Options{Nodes: 3})
	write(t, c, 1, "kept")
	c.Restart()
	expectValues(t, c, "native", "kept")
}

func TestSettingsComeFromOptionsAlone(t *testing.T) {
	t.Setenv("RINGLOG_AUTO_CREATE_TOPICS_ENABLE", "false")
	t.Setenv("KAFKA_MESSAGE_MAX_BYTES", "1")
	c := servertest.Start(t, servertest.Options{Settings: map[string]string{"num.partitions": "{id}2"}})
	write(t, c, 1, "value")
	if partitions, err := c.Server(1).Log().Partitions(t.Context(), "notes"); len(partitions) != 12 {
		t.Errorf("got %d partitions, %v; want 12", len(partitions), err)
	}
}

// scope records a fatal error and collects cleanups instead of passing them to the test.
type scope struct {
	testing.TB
	fatal    string
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *scope) Fatalf(format string, arguments ...any) {
	s.fatal = fmt.Sprintf(format, arguments...)
	runtime.Goexit()
}

// inScope runs body and its cleanups, and returns the fatal error, if there is one.
func inScope(t testing.TB, body func(testing.TB)) string {
	s := &scope{TB: t}
	var done sync.WaitGroup
	done.Go(func() {
		defer func() {
			for _, cleanup := range s.cleanups {
				defer cleanup()
			}
		}()
		body(s)
	})
	done.Wait()
	return s.fatal
}

func TestCleanupStopsTheBroker(t *testing.T) {
	t.Parallel()
	var ready func() bool
	if fatal := inScope(t, func(t testing.TB) { ready = servertest.Start(t, servertest.Options{}).Server(1).Ready }); fatal != "" || ready() {
		t.Errorf("the broker did not start and stop: %s", fatal)
	}
}

func TestMistakesFailTheTest(t *testing.T) {
	t.Parallel()
	setting := func(name, value string) func(testing.TB) {
		return func(t testing.TB) { servertest.Start(t, servertest.Options{Settings: map[string]string{name: value}}) }
	}
	for want, mistake := range map[string]func(testing.TB){
		"did you mean num.partitions": setting("num.partition", "2"),
		"cannot set log.dirs":         setting("log.dirs", t.TempDir()),
		"cannot set listeners":        setting("listeners", "127.0.0.1:0"),
		"cannot set broker.id":        setting("broker.id", "7"),
		"cannot start -1 nodes":       func(t testing.TB) { servertest.Start(t, servertest.Options{Nodes: -1}) },
		"there is no node 0":          func(t testing.TB) { servertest.Start(t, servertest.Options{}).Stop(0) },
		"node 1 is stopped": func(t testing.TB) {
			c := servertest.Start(t, servertest.Options{})
			c.Stop()
			c.Server(1)
		},
	} {
		if got := inScope(t, mistake); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// BenchmarkFirstGroupRead times the phases of a small test. The read includes connecting and joining the group.
func BenchmarkFirstGroupRead(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		for _, reader := range []string{"franz-go", "native"} {
			b.Run(fmt.Sprintf("nodes=%d/%s", nodes, reader), func(b *testing.B) {
				phases, last := map[string]time.Duration{}, time.Now()
				lap := func(unit string) { phases[unit], last = phases[unit]+time.Since(last), time.Now() }
				for b.Loop() {
					if fatal := inScope(b, func(t testing.TB) {
						c := servertest.Start(t, servertest.Options{Nodes: nodes, Logger: slog.New(slog.DiscardHandler)})
						lap("start-ms")
						write(t, c, 1, "first")
						lap("write-ms")
						expectValues(t, c, reader, "first")
						lap("read-ms")
					}); fatal != "" {
						b.Fatal(fatal)
					}
					lap("cleanup-ms")
				}
				for unit, total := range phases {
					b.ReportMetric(1000*total.Seconds()/float64(b.N), unit)
				}
			})
		}
	}
}

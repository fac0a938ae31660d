package servertest_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/history"
	"ringlog/client"
	"ringlog/extension"
	"ringlog/server/servertest"
)

const testTimeout = 2 * time.Minute

// logText collects what the nodes log.
type logText struct {
	mutex sync.Mutex
	text  strings.Builder
}

func (l *logText) Write(line []byte) (int, error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.text.Write(line)
}

// take returns the lines since its last call.
func (l *logText) take() string {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	defer l.text.Reset()
	return l.text.String()
}

func createNotes(t *testing.T, c *servertest.Cluster, configs map[string]string) {
	t.Helper()
	check(t, c.Server(1).Log().CreateTopic(t.Context(), "notes", extension.TopicConfig{Partitions: 1, Configs: configs}))
}

func leader(t *testing.T, c *servertest.Cluster, asked int) int {
	t.Helper()
	partitions, err := c.Server(asked).Log().Partitions(t.Context(), "notes")
	check(t, err)
	return int(partitions[0].Leader)
}

func TestOnlyACrashNeedsRecovery(t *testing.T) {
	t.Parallel()
	var log logText
	c := servertest.Start(t, servertest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	write(t, c, 1, "stopped")
	c.Restart()
	if text := log.take(); strings.Contains(text, "did not stop cleanly") {
		t.Errorf("after Stop:\n%s", text)
	}
	write(t, c, 1, "crashed")
	c.Crash()
	c.Crash() // a node that is down stays down
	c.Restart()
	if text := log.take(); !strings.Contains(text, "did not stop cleanly: its commit journal was recovered") {
		t.Errorf("after Crash:\n%s", text)
	}
	for reader := range readers {
		expectValues(t, c, reader, "stopped", "crashed")
	}
}

func TestOnlyAStopHandsOverLeadership(t *testing.T) {
	t.Parallel()
	var log logText
	c := servertest.Start(t, servertest.Options{Nodes: 3, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	write(t, c, 1, "first")
	for _, crash := range []bool{false, true} {
		old := leader(t, c, 1)
		log.take()
		if crash {
			c.Crash(old)
		} else {
			c.Stop(old)
		}
		write(t, c, old%3+1, fmt.Sprint("crash ", crash))
		text := log.take()
		if strings.Contains(text, "leadership handed over") == crash || crash && !strings.Contains(text, "broker fenced") {
			t.Errorf("crash %t:\n%s", crash, text)
		}
		c.Restart(old)
	}
	expectValues(t, c, "native", "first", "crash false", "crash true")
}

// A graceful shutdown responds to a waiting fetch.
func TestCrashSendsNoLastResponse(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, servertest.Options{})
	write(t, c, 1, "first")
	conn, err := net.Dial("tcp", c.KafkaAddrs()[0])
	check(t, err)
	defer conn.Close()
	check(t, conn.SetDeadline(time.Now().Add(testTimeout)))
	fetch := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: int32(testTimeout.Milliseconds()), MinBytes: 1, MaxBytes: 1024,
		Topics: []kmsg.FetchRequestTopic{{Topic: "notes", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1, PartitionMaxBytes: 1024}}}}}
	var format kmsg.RequestFormatter
	_, err = conn.Write(append(format.AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 1), format.AppendRequest(nil, fetch, 2)...))
	check(t, err)
	var size int32 // of the first response, which shows that the broker has read the requests
	check(t, binary.Read(conn, binary.BigEndian, &size))
	_, err = io.CopyN(io.Discard, conn, int64(size))
	check(t, err)

	c.Crash()
	if rest, err := io.ReadAll(conn); len(rest) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("received %d bytes and error %v, want a closed connection", len(rest), err)
	}
}

// writers connect, and return a function that stores a value and waits for the acknowledgement.
var writers = map[string]func(ctx context.Context, t *testing.T, c *servertest.Cluster) func(value string) error{
	"franz-go": func(ctx context.Context, t *testing.T, c *servertest.Cluster) func(string) error {
		producer, err := kgo.NewClient(kgo.SeedBrokers(c.KafkaAddrs()...), kgo.DialTLSConfig(c.TLSConfig()), kgo.DefaultProduceTopic("notes"),
			kgo.ProducerLinger(0), kgo.MetadataMinAge(50*time.Millisecond))
		check(t, err)
		t.Cleanup(producer.Close)
		return func(value string) error { return producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr() }
	},
	"native": func(ctx context.Context, t *testing.T, c *servertest.Cluster) func(string) error {
		native, err := client.Dial(ctx, client.Config{Brokers: c.NativeAddrs(), TLS: c.TLSConfig(), RetryTimeout: testTimeout})
		check(t, err)
		t.Cleanup(native.Close)
		producer, err := native.NewProducer(ctx, client.ProducerConfig{})
		check(t, err)
		return func(value string) error {
			_, err := producer.Produce(ctx, client.Record{Topic: "notes", Value: []byte(value)})
			return err
		}
	},
}

// load has each of the writers store numbered values, one at a time.
type load struct {
	history  *history.History
	progress map[string]chan struct{}
	stopping atomic.Bool
	running  sync.WaitGroup
	ctx      context.Context
}

func startLoad(t *testing.T, c *servertest.Cluster) *load {
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	l := &load{ctx: ctx, history: history.New(), progress: map[string]chan struct{}{}}
	for name, connect := range writers {
		store, progress := connect(ctx, t, c), make(chan struct{})
		l.progress[name] = progress
		l.running.Go(func() {
			for !l.stopping.Load() {
				id := l.history.Send(history.Stream{Producer: name})
				if err := store(fmt.Sprint(id)); err != nil {
					t.Errorf("%s: %v", name, err)
					cancel()
					return
				}
				l.history.Acknowledge(id, -1, 0) // the writers do not return offsets
				select {
				case progress <- struct{}{}:
				default:
				}
			}
		})
	}
	t.Cleanup(func() { cancel(); l.running.Wait() })
	return l
}

// awaitProgress waits until each writer has had several more acknowledgements.
func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	for name, progress := range l.progress {
		for range 10 {
			select {
			case <-progress:
			case <-l.ctx.Done():
				t.Fatalf("%s makes no progress", name)
			}
		}
	}
}

// expectStored ends the load, and checks that the log has each acknowledged value once and in order.
func (l *load) expectStored(t *testing.T, c *servertest.Cluster) {
	l.stopping.Store(true)
	l.running.Wait()
	_, end, err := c.Server(1).Log().Offsets(l.ctx, "notes", 0)
	check(t, err)
	var final []history.Record
	for offset, value := range readers["franz-go"](l.ctx, t, c, int(end)) {
		id, err := strconv.Atoi(value)
		check(t, err)
		final = append(final, history.Record{Offset: int64(offset), ID: history.ID(id)})
	}
	check(t, l.history.Check(final).Err())
}

func TestCrashesUnderLoadLoseNothingAcknowledged(t *testing.T) {
	t.Parallel()
	all := func(_ *testing.T, c *servertest.Cluster, _ *load) {
		c.Crash()
		c.Restart()
	}
	theLeader := func(t *testing.T, c *servertest.Cluster, l *load) {
		id := leader(t, c, 1)
		c.Crash(id)
		l.awaitProgress(t)
		c.Restart(id)
	}
	followersFirst := func(t *testing.T, c *servertest.Cluster, _ *load) { // the leader then has requests that cannot complete
		id := leader(t, c, 1)
		c.Crash(id%3+1, (id+1)%3+1)
		c.Crash(id)
		c.Restart()
	}
	type crash = func(*testing.T, *servertest.Cluster, *load)
	for name, scenario := range map[string]struct {
		options servertest.Options
		configs map[string]string
		crashes []crash
	}{
		"standalone":    {crashes: []crash{all, all}},
		"relaxed topic": {configs: map[string]string{"flush.messages": "1000000"}, crashes: []crash{all, all}},
		"TLS":           {options: servertest.Options{TLS: true}, crashes: []crash{all}},
		"cluster":       {options: servertest.Options{Nodes: 3}, crashes: []crash{theLeader, all, followersFirst}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := servertest.Start(t, scenario.options)
			createNotes(t, c, scenario.configs)
			l := startLoad(t, c)
			l.awaitProgress(t)
			for _, crash := range scenario.crashes {
				crash(t, c, l)
				l.awaitProgress(t)
			}
			l.expectStored(t, c)
		})
	}
}

const noProc = "open files are listed from /proc, so this test runs only on Linux"

// It is not parallel, because it looks at the whole process.
func TestCrashLeavesNoFileOpen(t *testing.T) {
	if _, err := os.Stat("/proc/self/maps"); errors.Is(err, os.ErrNotExist) {
		t.Skip(noProc)
	}
	c := servertest.Start(t, servertest.Options{})
	createNotes(t, c, map[string]string{"flush.messages": "1000000"})
	held := func() (files []string) {
		maps, err := os.ReadFile("/proc/self/maps")
		check(t, err)
		files = strings.Fields(string(maps))
		descriptors, err := os.ReadDir("/proc/self/fd")
		check(t, err)
		for _, descriptor := range descriptors {
			target, _ := os.Readlink("/proc/self/fd/" + descriptor.Name()) // it may have been closed meanwhile
			files = append(files, target)
		}
		return slices.DeleteFunc(files, func(path string) bool { return !strings.Contains(path, t.Name()) })
	}
	for deadline := time.Now().Add(testTimeout); !strings.Contains(fmt.Sprint(held()), ".stage"); {
		if write(t, c, 1, "staged"); time.Now().After(deadline) {
			t.Fatal("the staging file is never mapped")
		}
	}
	if c.Crash(); len(held()) > 0 {
		t.Errorf("still open: %q", held())
	}
}

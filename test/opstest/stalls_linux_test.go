package opstest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/stalladmin"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/stalls"
	"ringlog/record"
	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/testenv"
)

// injected is how long a fault lasts at first. A stall of a third of that shows that it was met.
const injected = 240 * time.Millisecond

// injectUntil repeats an attempt with ever longer faults. On a busy machine, the wait for a CPU outweighs a short one.
func (s *site) injectUntil(what string, attempt func(length time.Duration) error) {
	s.t.Helper()
	length := injected
	must(s.t, devcluster.Await(s.t.Context(), what, func(context.Context) error {
		err := attempt(length)
		length = min(2*length, 8*time.Second)
		return err
	}))
}

// expectStall repeats inject until `ringlog stalls` lists a stall of at least that length with the main cause.
func (s *site) expectStall(cause string, atLeast time.Duration, inject func(length time.Duration)) (found stalls.Stall) {
	s.t.Helper()
	s.injectUntil("a stall because of "+cause, func(length time.Duration) error {
		inject(length)
		must(s.t, pacing.Sleep(s.t.Context(), stalls.Delay))
		result := runJSON[stalladmin.Result](s, "stalls --limit 200")
		at := slices.IndexFunc(result.Stalls, func(s stalls.Stall) bool { return s.Causes[0].Cause == cause && s.Seconds >= atLeast.Seconds() })
		if at < 0 {
			return fmt.Errorf("the causes are %+v", result.Causes)
		}
		found = result.Stalls[at]
		return nil
	})
	return found
}

// during runs requests that a fault holds up, and ends the fault after length.
func (s *site) during(length time.Duration, end func(), requests ...func()) {
	var running sync.WaitGroup
	for _, request := range requests {
		running.Go(request)
	}
	_ = pacing.Sleep(s.t.Context(), length)
	end()
	running.Wait()
}

// producer returns a function that produces so many records, each in a request of its own. It has connected.
func (s *site) producer(topic string, records, bytes int) func() {
	client := s.client(kgo.ClientID("slow\x1b[0m"))
	send := func(records int) {
		for range records {
			if err := client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, bytes)}).FirstErr(); err != nil {
				s.t.Error(err)
				return
			}
		}
	}
	send(1)
	return func() { send(records) }
}

// rawProduce returns a connection and the frame of a produce request, for what a client library would not do.
func (s *site) rawProduce(topic string, bytes int) (net.Conn, []byte) {
	conn, err := net.Dial("tcp", s.Brokers()[0])
	must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	var b record.Builder
	b.Reset(record.BuilderOptions{})
	b.Append(time.Now().UnixMilli(), nil, make([]byte, bytes))
	batch, err := b.Build()
	must(s.t, err)
	request := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
	return conn, kmsg.NewRequestFormatter(kmsg.FormatterClientID("raw")).AppendRequest(nil, request, 1)
}

func (s *site) exchange(conn net.Conn, frame []byte) {
	var length uint32
	_, err := conn.Write(frame)
	if err == nil {
		err = binary.Read(conn, binary.BigEndian, &length)
	}
	if err == nil {
		_, err = io.CopyN(io.Discard, conn, int64(length))
	}
	if err != nil {
		s.t.Error(err)
	}
}

func TestStallsNameFaultsOfTheDisk(t *testing.T) {
	t.Parallel()
	disk := faultfs.New(t)
	s, n, _ := layOutBroker(t, 1, false)
	t.Cleanup(disk.Heal)
	setDisks(n, disk.Path)
	must(t, s.Start(t.Context()))
	s.createTopic("t", 1)
	small, large := s.producer("t", 1, 10), s.producer("t", 1, 40<<10)

	stall := s.expectStall("device", injected/3, func(length time.Duration) {
		disk.Hang(faultfs.Flush, "*")
		s.during(length, disk.Heal, small)
	})
	if stall.Topic != "t" || stall.Client != "slow\x1b[0m" || stall.Broker != n.ID || filepath.Dir(stall.Disk) != disk.Path {
		t.Errorf("the stall is %+v", stall)
	}
	s.run("stalls", `"slow\x1b[0m"`)
	s.run("stalls", "ringlog perf device")
	s.awaitAdminPage(n, "/ui/latency", "device (")
	if seconds := s.scrape()[`ringlog_stall_seconds_total{instance="1",job="ringlog",cause="device",follower=""}`]; seconds < stall.Causes[0].Seconds {
		t.Errorf("the metric has %g s, and one stall %g s", seconds, stall.Causes[0].Seconds)
	}

	s.expectStall("shard-blocked", injected/3, func(length time.Duration) {
		met := disk.Met()
		disk.Hang(faultfs.Write, "*") // blocks the submitting thread, but only with io_uring
		s.during(length, disk.Heal, small, func() {
			for disk.Met() == met && pacing.Sleep(t.Context(), time.Millisecond) == nil {
			}
			large()
		})
	})
}

func TestStallsNameTheClientAndTheProcess(t *testing.T) {
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.createTopic("t", 1)
	conn, frame := s.rawProduce("t", 2000)
	s.expectStall("client-socket", injected/3, func(length time.Duration) {
		_, err := conn.Write(frame[:100])
		must(t, err)
		s.during(length, func() { s.exchange(conn, frame[100:]) })
	})

	s.expectStall("cpu", injected/3, func(length time.Duration) { // the request seems to wait for its bytes
		_, err := conn.Write(frame[:100])
		must(t, err)
		must(t, pacing.Sleep(t.Context(), length/8))
		n.Pause()
		s.during(length, n.Resume, func() { s.exchange(conn, frame[100:]) })
	})

	s.expectStall("memory", injected/3, func(length time.Duration) {
		var unfinished []net.Conn
		for waits := s.total("ringlog_network_memory_waits_total"); s.total("ringlog_network_memory_waits_total") == waits; {
			for range 8 {
				other, frame := s.rawProduce("t", 900<<10)
				go func() { _, _ = other.Write(frame[:len(frame)-1]) }()
				unfinished = append(unfinished, other)
			}
		}
		other, frame := s.rawProduce("t", 900<<10)
		s.during(length, func() {
			for _, other := range unfinished {
				_ = other.Close()
			}
		}, func() { s.exchange(other, frame) })
	})

	s.run("quota set --client-id raw producer_byte_rate=10000", "")
	s.expectStall("quota", injected/3, func(time.Duration) {
		for range 10 {
			s.exchange(conn, frame)
		}
	})
}

func TestStallsListAPauseBetweenRequests(t *testing.T) {
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create t -p 1", "")
	send := s.producer("t", 1, 10)
	s.expectStall("cpu", injected*3/4, func(length time.Duration) {
		send()
		n.Pause()
		s.during(length, n.Resume)
	})
	s.awaitAdminPage(n, "/ui/latency", "cpu (")
}

func TestStallsNameTheFollower(t *testing.T) {
	t.Parallel()
	s := startSite(t, "ringlog.replica.stall.ms=0", "broker.session.timeout.ms=120000") // the leader must keep waiting for a paused follower
	s.createOn("t", 1, 2, 3)
	send := s.producer("t", 1, 10)
	for _, follower := range s.Nodes[1:] {
		s.injectUntil("the follower's name", func(length time.Duration) error {
			follower.Pause()
			s.during(length, follower.Resume, send)
			for _, stall := range runJSON[stalladmin.Result](s, "stalls --limit 200").Stalls {
				if cause := stall.Causes[0]; cause.Cause == "follower" && cause.Broker == follower.ID && cause.Seconds >= (injected/2).Seconds() {
					return nil
				}
			}
			return fmt.Errorf("no stall names broker %d", follower.ID)
		})
	}
}

func TestStallsNameTheGarbageCollector(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create t -p 3000", "") // fills the heap
	must(t, n.Stop())
	n.Env, n.Argv = append(n.Env, "GODEBUG=gcstoptheworld=1"), append(n.Argv, "--profiling")
	must(t, s.Start(t.Context()))
	send := s.producer("t", 300, 10)
	s.expectStall("gc", 5*time.Millisecond, func(length time.Duration) {
		s.during(length, func() {}, send, func() {
			for range 20 {
				s.awaitAdminPage(n, "/debug/pprof/heap?gc=1&debug=1", "heap profile")
			}
		})
	})
}

func TestStallsNameTheCPUQuota(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create t -p 1", "")
	group := fmt.Sprint("/sys/fs/cgroup/cpu/ringlog-test-", os.Getpid())
	if err := os.Mkdir(group, 0o700); err != nil {
		const noGroups = "a CPU quota needs the cpu controller of cgroup v1, and root: "
		t.Skip(noGroups, err)
	}
	t.Cleanup(func() {
		n.Kill()
		must(t, os.Remove(group))
	})
	must(t, os.WriteFile(filepath.Join(group, "cpu.cfs_quota_us"), []byte("10000"), 0o600))
	must(t, os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(n.PID)), 0o600))
	send := s.producer("t", 200, 10)
	s.expectStall("cpu-throttled", 20*time.Millisecond, func(time.Duration) { send() })
}

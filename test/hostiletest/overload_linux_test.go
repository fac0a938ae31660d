package hostiletest

// The overload scenario runs well-formed clients against a broker with the smallest memory budget. After a while a
// ballast file takes most of the disk, and the producers fill the rest. Then the load ends and the ballast is removed.
// The seed chooses sizes, offsets, pauses and listeners; it does not fix the interleaving.

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
	"ringlog/test/kit/tracked"
)

var overloadsFlag = flag.Uint64("overloads", 1, "how many seeds TestOverload runs, starting at -seed")

const (
	// pauseMax is the longest that a bystander may wait. Each phase, and a reader's pause, lasts longer.
	pauseMax        = 5 * time.Second
	recoveryTimeout = 30 * time.Second
	largeBytesMax   = 9_000_000
	coldRecords     = 16
	backlogTopic    = "backlog"
	loadTopic       = "load"
	loadPartitions  = 4
)

type overload struct {
	target
	disk       *loopfs.FileSystem
	tlsAddress string
	tls        *tls.Config
	payload    []byte
	random     *rand.Rand // owner: the test's goroutine
	running    sync.WaitGroup
	loaded     *tracked.Topic
}

func TestOverload(t *testing.T) {
	testenv.SoakOnly(t)
	for seed := *seedFlag; seed < *seedFlag+*overloadsFlag; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { startOverload(t, seed).run() })
	}
}

// keepLoad lets a phase run for its duration, or until a client fails.
func (o *overload) keepLoad(duration time.Duration) {
	for end, poll := time.Now().Add(duration), time.Tick(100*time.Millisecond); time.Now().Before(end) && !o.t.Failed(); {
		<-poll
	}
}

func (o *overload) run() {
	o.preload()
	small := startHealthy(o.t, o.Address, "overloaded")
	// Requests that are in flight when the load ends must still complete.
	requests, abort := context.WithCancel(o.t.Context())
	load, endLoad := context.WithCancel(requests)
	defer func() { endLoad(); abort(); o.running.Wait() }()
	o.startGroup(load, requests, "early")
	for i := range 16 {
		o.startProducer(load, requests, fmt.Sprint("large", i), largeBytesMax, 3*time.Second)
		o.startProducer(load, requests, fmt.Sprint("small", i), 20_000, 100*time.Millisecond)
	}
	for range 12 {
		o.startReader(load, requests, pauseMax+time.Duration(1+o.random.IntN(10))*time.Second)
	}
	for range 3 {
		o.startReader(load, requests, 300*time.Millisecond)
	}
	o.keepLoad(pauseMax + 3*time.Second)
	small.enter("full")
	ballast := o.fillDisk()
	o.startGroup(load, requests, "late")
	o.keepLoad(pauseMax + time.Second)

	endLoad()
	o.check(os.Remove(ballast))
	defer time.AfterFunc(recoveryTimeout, abort).Stop()
	o.running.Wait()
	small.enter("recovered")
	small.awaitRecords("recovered", 10)
	small.finish()
	small.report("overloaded", "full", "recovered")
	if pause := max(small.quantile("overloaded", 1), small.quantile("recovered", 1)); pause > pauseMax {
		o.t.Errorf("the small producer paused for %v", pause)
	}
	o.expectStoredOnce()
	o.expectFramesBack()
	o.expectAlive()
	metric := o.scrape()
	for _, name := range []string{"ringlog_network_memory_waits_total", "ringlog_engine_cold_reads_total"} {
		if metric(name) == 0 {
			o.t.Errorf("the load was too light: %s is 0", name)
		}
	}
}

func (o *overload) check(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func startOverload(t *testing.T, seed uint64) *overload {
	o := &overload{
		loaded: tracked.NewTopic(loadTopic),
		target: target{t: t}, disk: loopfs.New(t, loopfs.Ext4, 2<<30), tls: &tls.Config{RootCAs: x509.NewCertPool()},
		payload: make([]byte, largeBytesMax), random: rand.New(rand.NewPCG(seed, 0)),
	}
	keystore, expires := filepath.Join(t.TempDir(), "broker.pem"), time.Now().Add(time.Hour)
	ca, err := devcert.Issue(keystore+".ca", "ca", expires, nil)
	o.check(err)
	_, err = devcert.Issue(keystore, "broker", expires, ca)
	o.check(err)
	o.tls.RootCAs.AddCert(ca.Leaf)
	ports := porttest.Take(t, 2)
	plain := fmt.Sprint("127.0.0.1:", ports[0])
	o.tlsAddress = fmt.Sprint("127.0.0.1:", ports[1])
	o.Broker = ringlogtest.Start(t, ringlogtest.Options{DataDirectory: filepath.Join(o.disk.Path, "data"), Flags: []string{
		"--memory", "64MiB", "--kafka-addr", "PLAINTEXT://" + plain + ",SSL://" + o.tlsAddress, "--set", "ssl.keystore.location=" + keystore,
		"--set", "message.max.bytes=10000000", "--set", "group.initial.rebalance.delay.ms=0",
	}})
	o.Address = plain
	return o
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// listener draws plaintext or TLS.
func (o *overload) listener() (address string, dial dialFunc) {
	if o.random.IntN(2) == 0 {
		return o.Address, new(net.Dialer).DialContext
	}
	return o.tlsAddress, (&tls.Dialer{Config: o.tls}).DialContext
}

func (o *overload) client(options ...kgo.Opt) *kgo.Client {
	address, dial := o.listener()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.Dialer(dial), kgo.MetadataMinAge(time.Second),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	o.check(err)
	o.t.Cleanup(client.Close)
	return client
}

// preload writes the groups' backlog, and then more large records than fit into memory.
func (o *overload) preload() {
	ctx := o.t.Context()
	small, large := o.client(kgo.ProducerBatchMaxBytes(16<<10)), o.client(kgo.ProducerBatchMaxBytes(2*largeBytesMax))
	for topic, partitions := range map[string]int32{backlogTopic: 1, victim: 1, loadTopic: loadPartitions} {
		_, err := kadm.NewClient(small).CreateTopic(ctx, partitions, 1, nil, topic)
		o.check(err)
	}
	backlog := make([]*kgo.Record, 1000)
	for i := range backlog {
		backlog[i] = &kgo.Record{Topic: backlogTopic, Value: o.payload[:10_000]}
	}
	o.check(small.ProduceSync(ctx, backlog...).FirstErr())
	for range coldRecords {
		o.check(large.ProduceSync(ctx, &kgo.Record{Topic: victim, Value: o.payload[o.random.IntN(largeBytesMax*2/3):]}).FirstErr())
	}
}

// repeat runs step at intervals until the load ends or the step fails.
func (o *overload) repeat(load context.Context, name string, interval time.Duration, step func(*rand.Rand) error) {
	random := rand.New(rand.NewPCG(o.random.Uint64(), 0))
	o.running.Go(func() {
		for tick := time.Tick(interval); load.Err() == nil; {
			if err := step(random); err != nil {
				o.t.Errorf("%s: %v", name, err)
				return
			}
			select {
			case <-tick:
			case <-load.Done():
			}
		}
	})
}

// startGroup fetches and commits one batch of the backlog at a time, so it has work while the disk is full.
func (o *overload) startGroup(load, requests context.Context, name string) {
	member := o.client(kgo.ConsumerGroup(name), kgo.ConsumeTopics(backlogTopic), kgo.DisableAutoCommit(), kgo.FetchMaxPartitionBytes(16<<10))
	next, longest := int64(0), time.Duration(0)
	o.t.Cleanup(func() { o.t.Logf("group %s: %d records, longest pause %v", name, next, longest) })
	o.repeat(load, "group "+name, 100*time.Millisecond, func(*rand.Rand) error {
		began := time.Now()
		fetches := member.PollFetches(requests)
		polled := time.Since(began)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if r.Offset != next {
				return fmt.Errorf("got offset %d, want %d", r.Offset, next)
			}
			next++
		}
		err := member.CommitUncommittedOffsets(requests)
		if longest = max(longest, time.Since(began)); longest > pauseMax {
			return fmt.Errorf("paused for %v, of which %v in the poll", longest, polled)
		}
		return err
	})
}

// startProducer starts an idempotent producer that retries each record until it is stored.
func (o *overload) startProducer(load, requests context.Context, name string, bytesMax int, interval time.Duration) {
	producer := o.client(kgo.ProducerBatchMaxBytes(2*largeBytesMax), tracked.Partitioner())
	context.AfterFunc(requests, producer.Close) // a context does not cancel a batch that was sent
	o.repeat(load, "producer "+name, interval, func(random *rand.Rand) error {
		return o.loaded.Produce(requests, producer, o.loaded.NewRecord(name, random.IntN(loadPartitions), o.payload[:random.IntN(bytesMax)]))
	})
}

// startReader requests large old records, and leaves each response unread for a while.
func (o *overload) startReader(load, requests context.Context, pause time.Duration) {
	address, dial := o.listener()
	o.repeat(load, "reader", pause, func(random *rand.Rand) error {
		socket, err := dial(requests, "tcp", address)
		if err != nil {
			return err
		}
		defer socket.Close()
		defer context.AfterFunc(requests, func() { _ = socket.Close() })()
		if _, err := socket.Write(frameOf(fetch(random.Int64N(coldRecords), 500, 1, 1<<20), 1)); err != nil {
			return err
		}
		select {
		case <-time.After(pause):
		case <-load.Done():
		}
		if _, err = receive(socket); pause > pauseMax {
			return requests.Err() // the broker may disconnect such a reader, but must not leave it waiting
		}
		return err
	})
}

// fillDisk returns the path of the ballast once the broker rejects appends.
func (o *overload) fillDisk() string {
	ballast, err := os.Create(filepath.Join(o.disk.Path, "ballast"))
	o.check(err)
	defer ballast.Close()
	left := int64(o.Metric("ringlog_engine_disk_free_min_bytes")) + o.random.Int64N(16<<20)
	o.check(syscall.Fallocate(int(ballast.Fd()), 0, 0, o.disk.FreeBytes()-left))
	await(o.t, "the disk is full", func() bool { return o.Metric("ringlog_engine_space_refusals_total") > 0 })
	return ballast.Name()
}

func (o *overload) expectStoredOnce() {
	ctx, cancel := context.WithTimeout(o.t.Context(), recoveryTimeout)
	defer cancel()
	o.check(o.loaded.Verify(ctx, o.client(kgo.ConsumeTopics(loadTopic))))
}

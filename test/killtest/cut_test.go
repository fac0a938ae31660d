package killtest

// TestCut cuts the power of the file system that has the whole data directory of the real binary. Each round runs a
// mixed load on a device of a random speed, cuts the power, and sometimes cuts it again during recovery. The broker
// must then start by itself, have all that clients were told, and show no problem in its status.

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/volume"
)

// TestCut plays scenarios 1, 3, 4, 5, 7, 16, 30, 35 and 49 of test/README.md.
func TestCut(t *testing.T) {
	loopfs.RunCuts(t, *seedFlag, func(t *testing.T, disk *loopfs.Disk) {
		b := newBlackout(t, disk)
		for disk.MoreCuts() {
			b.round()
		}
		b.broker.Stop()
	})
}

// reportedLoss matches the checker's report of an acknowledged record that is gone.
var reportedLoss = regexp.MustCompile(`lost: record \d+ at offset .*`)

func TestCutFailsIfFlushesAreIgnored(t *testing.T) {
	loopfs.ExpectFailureIfFlushesAreIgnored(t, "TestCut", reportedLoss)
}

// The gate skips the test above, which depends on the checker's wording.
func TestLossIsRecognizedInTheReport(t *testing.T) {
	h := history.New()
	h.Acknowledge(h.Send(history.Stream{Producer: testProducer}), 0, 0)
	if report := fmt.Sprint(h.Check(nil).Err()); !reportedLoss.MatchString(report) {
		t.Errorf("%q does not match %s", report, reportedLoss)
	}
}

// loadSpeeds are the devices under load. The write policy takes other paths on each.
var loadSpeeds = []volume.Speed{
	loopfs.Jittery,
	{Latency: time.Millisecond, Jitter: 0.8},
	{Latency: 10 * time.Millisecond, Jitter: 0.02}, // a long and even latency keeps several journal commits in flight
	{Latency: time.Millisecond, Jitter: 0.3, BytesPerSecond: 10e6},
}

var cutFlags = []string{
	"--set", "offsets.topic.num.partitions=2",
	"--set", "transaction.state.log.num.partitions=2",
	"--set", "log.segment.delete.delay.ms=0",
	"--set", "log.retention.check.interval.ms=500",
}

// blackout is a broker and the file system whose power is cut under it.
type blackout struct {
	*testing.T
	disk   *loopfs.Disk
	broker *ringlogtest.Broker
	plug   *plug // of all clients whose answers are promises

	// The producers of subjects live through the cuts, and retry what these interrupt. The other clients last for one round.
	subjects   []*subject
	streams    []*stream
	committers []*committer
	churn      *churn

	// startup is how long the last one took.
	startup time.Duration
	checked int64
}

func newBlackout(t *testing.T, disk *loopfs.Disk) *blackout {
	b := &blackout{T: t, disk: disk, plug: newPlug(), churn: &churn{topics: newTopics()}, streams: newStreams()}
	b.broker = ringlogtest.New(t, ringlogtest.Options{DataDirectory: filepath.Join(disk.Path, "data"), Flags: cutFlags})
	b.start()
	address := b.broker.Address
	for _, s := range subjects() {
		if s.topic == "relaxed" {
			continue // a stream has this role, because its acknowledged records may be lost
		}
		s.interval = 500 * time.Microsecond
		s.options = append(s.options, kgo.Dialer(b.plug.dial))
		s.create(t, address)
		b.subjects = append(b.subjects, s)
	}
	watch(t, address, b.subjects, kgo.Dialer(b.plug.dial))
	for _, s := range b.streams {
		s.create(t, address)
	}
	topicID := createCommitted(t, address)
	for i := range 2 {
		b.committers = append(b.committers, &committer{group: fmt.Sprint("group-", i), topicID: topicID})
	}
	return b
}

func (b *blackout) start() {
	began := time.Now()
	b.broker.Restart()
	b.startup = time.Since(began)
}

func (b *blackout) round() {
	random := b.disk.Random
	load := startLoad(b.T, b.subjects, random)
	defer b.abandon(load)
	if random.IntN(5) == 0 { // the next recovery reads writes that are not durable yet
		pause(b.T, 20*time.Millisecond, 200*time.Millisecond, random)
		b.broker.Kill()
		b.start()
	}
	b.cutUnderLoad()
	for b.disk.MoreCuts() && random.IntN(3) == 0 {
		b.broker.Launch()
		pause(b.T, 0, b.startup, random)
		b.cut()
		b.disk.PowerOn()
	}
	b.start()
	b.plug.put()
	load.finish()
	b.check()
}

// abandon ends the producers of a round that ends early, as when XFS does not mount.
func (b *blackout) abandon(load *load) {
	if !b.Skipped() && !b.Failed() {
		return
	}
	load.stop()
	for _, s := range b.subjects {
		for _, p := range s.producers {
			p.failed.Do(func() {}) // the failures that follow are expected
			p.client.Close()
		}
	}
	load.finish()
}

// cutUnderLoad starts the clients of one round, and cuts the power once each of them has made progress.
func (b *blackout) cutUnderLoad() {
	random, address := b.disk.Random, b.broker.Address
	ctx, cancel := context.WithCancel(b.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	life := b.churn.start(b.T, address, b.plug, rand.New(rand.NewPCG(random.Uint64(), 0)))
	defer life.finish()
	for _, s := range b.streams {
		own, before := rand.New(rand.NewPCG(random.Uint64(), 0)), s.successes.Load()
		client := newClient(b.T, address, append(s.options, kgo.WithContext(ctx), kgo.Dialer(b.plug.dial))...)
		clients.Go(func() {
			if err := s.run(ctx, client, own); !b.plug.isOut() && ctx.Err() == nil {
				b.Errorf("%s: %v", s.topic, err)
			}
		})
		await(b.T, "a record of "+s.topic, func() bool { return s.successes.Load() > before || b.Failed() })
	}
	client := newClient(b.T, address, kgo.Dialer(b.plug.dial))
	defer client.Close()
	for _, g := range b.committers {
		before := g.acknowledged.Load()
		clients.Go(func() { g.run(ctx, client) })
		await(b.T, "an offset commit", func() bool { return g.acknowledged.Load() > before })
	}
	b.disk.SetSpeed(loadSpeeds[random.IntN(len(loadSpeeds))])
	pause(b.T, 100*time.Millisecond, time.Second, random)
	b.cut()
	cancel()
	b.disk.PowerOn()
}

// cut cuts the power and kills the broker.
func (b *blackout) cut() {
	if random := b.disk.Random; random.IntN(3) > 0 {
		b.disk.Stall(time.Duration(random.IntN(60)) * time.Millisecond)
	}
	b.disk.Cut(func() {
		<-time.After(20 * time.Millisecond) // for responses on their way, and for any that wrongly do not wait for the device
		b.plug.pull()
	})
	b.disk.SetSpeed(loopfs.Jittery)
	b.broker.Kill()
}

func (b *blackout) check() {
	address := b.broker.Address
	var checked int64
	for _, s := range b.subjects {
		s.reread()
		checked += int64(s.history.Acknowledged())
	}
	readAndCheck(b.T, address, b.subjects)
	if b.Failed() {
		return
	}
	for _, s := range b.streams {
		checked += s.check(b.T, address)
	}
	b.disk.CountChecked(checked - b.checked)
	b.checked = checked
	client := newClient(b.T, address)
	defer client.Close()
	for _, g := range b.committers {
		g.check(b.T, client)
	}
	b.churn.check(b.T, address)
	if err := devcluster.Await(b.Context(), "a status without problems", b.checkStatus); err != nil {
		b.Error(err)
	}
}

// checkStatus allows notes, but no finding.
func (b *blackout) checkStatus(ctx context.Context) error {
	output, err := exec.CommandContext(ctx, ringlogtest.Binary(b.T), "cluster", "status", "--json", "-b", b.broker.Address).Output()
	if err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	var status clusterstatus.Status
	if err := json.Unmarshal(output, &status); err != nil {
		return err
	}
	if len(status.Findings) > 0 {
		return fmt.Errorf("the findings are %+v", status.Findings)
	}
	return nil
}

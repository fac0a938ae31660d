package killtest

import (
	"context"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
)

const (
	// throttledBytes is what the device takes a second: a commit of a few hundred KiB takes it longer than a broker calls normal.
	throttledBytes = 80 << 10
	largeBytes     = 900 << 10
)

// TestThrottledDisk lets the broker write to its disk at the speed of a bad memory card for a while. Produces take as long as that
// takes and are not refused, the broker says why, whoever does not need the disk to write is answered as ever, and
// nothing is lost, also not by a kill in the middle of it.
func TestThrottledDisk(t *testing.T) {
	t.Parallel()
	fs := loopfs.New(t, loopfs.Ext4, fullDiskBytes)
	// With -shards, some log would always be moving when the disk slows down, and its reads would wait for that move.
	broker := ringlogtest.Start(t, ringlogtest.Options{DataDirectory: filepath.Join(fs.Path, "data"), Flags: []string{"--set", "ringlog.shard.placement=even"}})
	subjects := fillingSubjects(t, broker.Address)
	large := newClient(t, broker.Address, kgo.DefaultProduceTopic("large"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if _, err := kadm.NewClient(large).CreateTopic(t.Context(), 1, 1, nil, "large"); err != nil {
		t.Fatal(err)
	}
	for _, s := range subjects {
		awaitAcceptance(t, broker.Address, s)
	}
	produce := func() time.Duration {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		if err := large.ProduceSync(ctx, &kgo.Record{Value: make([]byte, largeBytes)}).FirstErr(); err != nil {
			t.Errorf("a large produce: %v", err)
		}
		return time.Since(began).Round(time.Millisecond)
	}
	before := produce()

	fs.Throttle(broker.PID(), throttledBytes)
	load := startLoad(t, subjects, rand.New(rand.NewPCG(3, 3)))
	took := make(chan time.Duration, 1)
	go func() { took <- produce() }()
	awaitHealth(t, broker, http.StatusOK, "disk") // it is slow, or at times does not respond
	awaitLog(t, broker, "the disk is slow")
	for _, s := range subjects { // who reads is answered
		s.read(t, broker.Address)
	}
	during := <-took
	if refused := broker.Metric("ringlog_engine_poisoned_logs"); refused != 0 {
		t.Errorf("%.0f logs take no more records because the disk is slow", refused)
	}
	broker.Kill()
	broker.Restart() // outside of the group: the disk is itself again
	load.finish()
	after := produce()
	awaitHealth(t, broker, http.StatusOK, "serving\n")
	for _, s := range subjects {
		awaitAcceptance(t, broker.Address, s)
		s.reread()
	}
	readAndCheck(t, broker.Address, subjects)
	broker.Stop()
	t.Logf("a produce of %d KiB took %s, %s at %d KiB/s, and %s afterwards; %s", largeBytes>>10, before, during, throttledBytes>>10, after, totals(subjects))
}

package releasetest

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/engine"
	batch "ringlog/record"
	"ringlog/replication/salvage"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestTornTailSurvivesRollbacks(t *testing.T) {
	before := installAt(t, releasedBinary(t, lastAtLevel2), "")
	after := installAt(t, ringlogtest.Binary(t), before.DataDirectory)
	before.Restart()
	before.client("", "topic create orders -p 1")
	client := before.connect(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, value := range []string{"first", strings.Repeat("torn", 256), "intact"} {
		must(t, client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
	}
	before.Stop()

	// A new broker was killed after its recovery had copied the tail.
	logs := filepath.Join(before.DataDirectory, "logs")
	files, _ := filepath.Glob(filepath.Join(logs, "*", "*0.log"))
	at := slices.IndexFunc(files, func(path string) bool {
		content, _ := os.ReadFile(path)
		return bytes.Contains(content, []byte("intact"))
	})
	content, err := os.ReadFile(files[at])
	must(t, err)
	end := batch.Batch(content).SizeBytes()
	clear(content[end:512])
	must(t, os.WriteFile(files[at], content, 0o644))
	checkpoints, _ := filepath.Glob(filepath.Join(logs, "shard-*"))
	for _, path := range checkpoints { // with the journals, which would vouch for the batch
		must(t, os.Remove(path))
	}
	tail := engine.TornTail{Directory: filepath.Dir(files[at]), Files: []string{filepath.Base(files[at])}, Offset: 1, Position: int64(end), Limit: int64(len(content))}
	_, err = hex.Decode(tail.Log[:], []byte(filepath.Base(tail.Directory)))
	must(t, errors.Join(err, salvage.KeepTail(tail)))

	for _, stored := range []string{"salvage.tails/*", "*.salvage"} {
		before.Restart()
		before.client("more\n", "produce orders")
		if got := before.client("", "consume orders --until end"); !strings.HasPrefix(got, "first\nmore\n") {
			t.Fatalf("the older release serves %q", got)
		}
		before.Stop()
		if kept, _ := filepath.Glob(filepath.Join(logs, stored, "*.log")); len(kept) != 1 {
			t.Fatalf("the older release has left %v of %s", kept, stored)
		}
		after.Restart()
		after.awaitOutput("cluster status --json", true, "salvage-accepted")
		after.awaitOutput("salvage export orders", true, `"intact"`)
		after.expectLevel(levels[lastAtLevel2], false)
		after.Stop()
	}
}

func TestTrimKeepsIntactRecordsBeforeTheUpgradeIsFinalized(t *testing.T) {
	before := installAt(t, releasedBinary(t, lastAtLevel2), "")
	after := installAt(t, ringlogtest.Binary(t), before.DataDirectory)
	before.Restart()
	before.client("", "topic create orders -p 1 --config segment.bytes=1048576")
	client := before.connect(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 4 { // one for each segment
		must(t, client.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, 600_000))).FirstErr())
	}
	before.Stop()
	files, _ := filepath.Glob(filepath.Join(before.DataDirectory, "logs", "*", "00000000000000000001.log"))
	must(t, os.Remove(files[0]))
	after.Restart()
	after.awaitOutput("cluster status", false, "topic accept-gap orders --partition 0 --offsets 1 ")
	after.client("", "topic trim orders --partition 0 --to 2 --yes")
	if listed := after.client("", "salvage list"); !strings.Contains(listed, "trim") {
		t.Errorf("after the trim: %s", listed)
	}
	after.expectLevel(levels[lastAtLevel2], false)
}

func TestTrimWaitsForAReleasedReplica(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	old, current := releasedBinary(t, lastAtLevel2), ringlogtest.Binary(t)
	cluster := layOut(t, current, current, old)
	o := operate(t, current, cluster.Nodes[0])
	must(t, cluster.Start(t.Context()))
	o.awaitOutput("topic create orders -p 1 --replication-factor 3 --config segment.bytes=1048576", true, "orders")
	client := o.connect(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 4 { // one for each segment
		must(t, client.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, 600_000))).FirstErr())
	}
	must(t, cluster.AwaitInSync(t.Context()))
	must(t, cluster.Nodes[2].Stop()) // so that an upgraded broker leads
	must(t, cluster.Stop())
	stored := func(pattern string) (found []string) {
		for _, n := range cluster.Nodes {
			files, _ := filepath.Glob(filepath.Join(n.DataDir, "logs", pattern))
			found = append(found, files...)
		}
		return found
	}
	for _, file := range stored("*/00000000000000000001.log") {
		must(t, os.Remove(file))
	}
	must(t, cluster.Start(t.Context()))
	const trim = "topic trim orders --partition 0 --to 2 --yes"
	o.awaitOutput("cluster status", false, "or upgrade it")
	if text, err := attempt(t, "", append(strings.Fields(current+" "+trim), "--timeout", "2s", "--brokers", o.brokers)...); err == nil {
		t.Fatalf("with a replica that cannot set its records aside: %s", text)
	} else {
		t.Log(err)
	}
	replace(t, cluster.Nodes[2], current)
	o.awaitOutput(trim, true, "NEW-START")
	o.awaitOutput("salvage list", true, "trim")
	o.expectLevel(levels[lastAtLevel2], true)

	o.awaitOutput("topic delete orders", true, "orders")
	if !eventually(func() bool { return len(stored("*.salvage")) == 0 }) {
		t.Errorf("the deleted topic has left %v", stored("*.salvage"))
	}
}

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
)

func TestTornTailSurvivesRollbacks(t *testing.T) {
	t.Parallel()
	before := installAt(t, releasedBinary(t, previous), "")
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

	for _, in := range []installation{before, after, before} {
		in.Restart()
		in.client("more\n", "produce orders")
		if got := in.client("", "consume orders --until end"); !strings.HasPrefix(got, "first\nmore\n") {
			t.Fatalf("%s serves %q", in.binary, got)
		}
		in.awaitOutput("salvage export orders", true, `"intact"`)
		in.Stop()
	}
}

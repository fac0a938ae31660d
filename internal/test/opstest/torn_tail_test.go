package opstest

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/record"
)

// A sector of zeros above the checkpoint looks like a write that a power loss has interrupted.
func TestRecordsAfterAnApparentTornWriteAreSalvaged(t *testing.T) {
	t.Run("in the records", func(t *testing.T) { testApparentTornWrite(t, false) })
	t.Run("in the header", func(t *testing.T) { testApparentTornWrite(t, true) })
}

func testApparentTornWrite(t *testing.T, inHeader bool) {
	t.Parallel()
	s, n, dirs := layOutBroker(t, 1, false)
	n.Argv = append(n.Argv, "--set", "ringlog.journal.bytes=0")
	must(t, n.Start(t.Context()))
	s.createTopic("orders", 1)
	client := s.client(kgo.DefaultProduceTopic("orders"))
	for _, value := range []string{"before", strings.Repeat("x", 4096), "after", "last"} {
		must(t, client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
	}
	n.Kill()
	checkpoints, _ := filepath.Glob(filepath.Join(dirs[0], "logs", "shard-*.checkpoint*"))
	for _, path := range checkpoints { // one may have been written since
		must(t, os.Remove(path))
	}
	file := segmentFiles(t, "orders", dirs...)[0]
	content, err := os.ReadFile(file)
	must(t, err)
	sector := (bytes.Index(content, []byte("xxxx")) + 1024) &^ 511
	if clear(content[sector : sector+512]); inHeader {
		clear(content[record.Batch(content).SizeBytes():sector])
	}
	must(t, os.WriteFile(file, content, 0o644))

	must(t, n.Start(t.Context()))
	s.eventually("salvage list", "torn-tail")
	s.run("cluster status --json", "salvage-accepted")
	s.run("salvage replay orders --execute", "replayed")
	if got := strings.Fields(s.run("consume orders --until end", "")); !slices.Equal(got, []string{"before", "after", "last"}) {
		t.Fatalf("served %.20q", got)
	}
	s.run("topic delete orders --yes", "")
	s.eventually("salvage list", "Found no salvage")
}

func TestSegmentThatIsPutBackAfterARebuildIsSalvaged(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	s.createTopic("orders", 1, "segment.ms=1")
	client := s.client(kgo.DefaultProduceTopic("orders"))
	produce := func(value string) { must(t, client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr()) }
	for produce("first"); len(segmentFiles(t, "orders", dirs...)) < 2; {
		produce("later")
	}
	must(t, n.Stop())
	file, away := segmentFiles(t, "orders", dirs...)[0], filepath.Join(dirs[0], "away")
	must(t, os.Rename(file, away))
	for _, name := range []string{"log.meta", "log.meta.new"} {
		must(t, os.RemoveAll(filepath.Join(filepath.Dir(file), name)))
	}
	must(t, n.Start(t.Context()))
	s.eventually("consume orders --until end", "later")
	must(t, n.Stop())
	must(t, os.Rename(away, file))
	must(t, n.Start(t.Context()))
	s.eventually("salvage list", "restored-segment")
	s.run("salvage replay orders --execute", "replayed")
	s.run("consume orders --until end", "first")
}

package opstest

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/segment"
	"ringlog/record"
)

// A sector of zeros above the checkpoint looks like a write that a power loss has interrupted.
func TestRecordsAfterAnApparentTornWriteAreSalvaged(t *testing.T) {
	t.Parallel()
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

func TestMissingFrameBeforeIntactOnesIsOnlyANote(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	s.createTopic("orders", 1)
	must(t, s.client(kgo.DefaultProduceTopic("orders")).ProduceSync(t.Context(), kgo.StringRecord("acknowledged")).FirstErr())
	n.Kill()
	interruptFramesAfter(t, dirs[0], "acknowledged")

	must(t, n.Start(t.Context()))
	s.eventually("salvage list", "interrupted-write")
	if status := s.run("cluster status", "is healthy"); strings.Count(status, "Note:") != 2 || strings.Contains(status, "Warning:") {
		t.Error(status)
	}
	s.run("cluster status --json", "writes-interrupted")
	s.run("salvage replay orders --execute", "replayed")
	if got := strings.Fields(s.run("consume orders --until end", "")); !slices.Equal(got, []string{"acknowledged", "intact"}) {
		t.Fatalf("served %q", got)
	}
}

// interruptFramesAfter adds what a power cut leaves of three frames in flight to the journal that has a value.
func interruptFramesAfter(t *testing.T, dir, value string) {
	rings, _ := filepath.Glob(filepath.Join(dir, "logs", "shard-*.journal"))
	for _, path := range rings {
		content, err := os.ReadFile(path)
		must(t, err)
		at := bytes.Index(content, []byte(value)) &^ (journal.BlockBytes - 1)
		if at < 0 {
			continue
		}
		ring, err := segment.DecodeRing(content)
		must(t, err)
		last, err := journal.Parse(content[at:], ring.Store)
		must(t, err)
		entry, _, _ := last.At(0)
		for next := last; err == nil; next, err = journal.Parse(content[at:], ring.Store) {
			last, at = next, at+next.Bytes()
		}
		for _, fate := range []string{"missing", "intact", "headerless"} {
			last.Sequence++
			entry.LastOffset++
			entry.PreviousEnd, entry.FirstOffset = entry.LastOffset, entry.LastOffset
			var records record.Builder
			records.Reset(record.BuilderOptions{BaseOffset: entry.FirstOffset})
			records.Append(time.Now().UnixMilli(), nil, []byte(fate))
			batch, err := records.Build()
			must(t, err)
			var b journal.Builder
			b.Begin(disk.AlignedBytes(2 * journal.BlockBytes))
			b.Entry(entry)
			b.Append(batch)
			frame := b.Finish(last.Header)
			clear(frame[:map[string]int{"missing": len(frame), "headerless": journal.HeaderBytes}[fate]])
			at += copy(content[at:], frame)
		}
		must(t, os.WriteFile(path, content, 0o644))
	}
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

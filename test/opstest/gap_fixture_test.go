package opstest

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/record"
)

// gapFixture is the data directory of a standalone broker. Its gap has an abort marker at offset 1 and a gap batch at 2.
const gapFixture = "../../server/testdata/gap-1.zip"

var writeGapFixture = flag.Bool("write-gap-fixture", false, "write "+gapFixture+"; never do this for a released format")

func TestGapFixtureOpens(t *testing.T) {
	t.Parallel()
	if *writeGapFixture {
		saveGapFixture(t)
	}
	archive, err := zip.OpenReader(gapFixture)
	must(t, err)
	defer archive.Close()
	s, n, dirs := layOutBroker(t, 1, false)
	must(t, os.CopyFS(n.DataDir, archive))
	files := segmentFiles(t, "orders", dirs...)
	if b := storedBatches(t, files); !b[1].Control() || b[2].ProducerEpoch() != record.GapProducerEpoch || b[1].BaseSequence() != -2 || b[2].BaseSequence() != -2 {
		t.Fatalf("the fixture has no gap: %x, %x", b[1].Batch, b[2].Batch)
	}
	snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(files[0]), "*.snapshot"))
	for _, snapshot := range snapshots { // the outcomes must follow from the batches
		must(t, os.Remove(snapshot))
	}
	must(t, n.Start(t.Context()))
	if got := s.run("consume orders --until end --isolation read_committed", ""); got != "committed\nlast\n" {
		t.Errorf("consumed %q", got)
	}
}

func saveGapFixture(t *testing.T) {
	s, n, dirs := newBrokerWithDisks(t, 1, false)
	must(t, errors.Join(n.Stop(), os.RemoveAll(n.DataDir)))
	n.Argv = append(n.Argv, "--set", "transaction.state.log.num.partitions=1")
	must(t, n.Start(t.Context()))
	s.run("topic create orders -p 1 --config retention.ms=-1", "")
	producer := s.client(kgo.TransactionalID("t"))
	for _, values := range [][2]string{{"aborted", "lost"}, {"committed", "last"}} {
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(values[0])}).FirstErr())
		must(t, producer.EndTransaction(t.Context(), values[0] == "committed"))
		must(t, devcluster.Await(t.Context(), "the marker", func(context.Context) error {
			if b := storedBatches(t, segmentFiles(t, "orders", dirs...)); len(b) == 0 || !b[len(b)-1].Control() {
				return errors.New("it is not stored")
			}
			return nil
		}))
		must(t, s.client().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(values[1])}).FirstErr())
	}
	s.expectRecords("orders --isolation read_committed", 3)
	must(t, n.Stop())
	flipBit(t, "orders", 1, dirs...)
	flipBit(t, "orders", 2, dirs...)
	must(t, n.Start(t.Context()))
	_, _ = s.exec(append(s.argv("consume orders --until end --isolation read_uncommitted"), "--timeout", "1s"))
	s.acceptAsAdvised("orders", adminwire.Spans{{First: 1, Last: 2}})
	must(t, n.Stop())
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	must(t, errors.Join(archive.AddFS(os.DirFS(n.DataDir)), archive.Close(), os.WriteFile(gapFixture, content.Bytes(), 0o644)))
}

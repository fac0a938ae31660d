package opstest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/features"
	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/testenv"
)

// The lost segment has the end of an aborted transaction, its marker, and the beginning of a committed one.
func TestRestoredReplicaFollowsAnAcceptedGap(t *testing.T) {
	for name, othersDamaged := range map[string]bool{"the others are intact": false, "the others have lost the marker": true} {
		t.Run(name, func(t *testing.T) {
			testenv.SoakOnly(t)
			t.Parallel()
			s := startSite(t)
			s.run("topic create orders -p 1 --config segment.bytes=1048576", "")
			producer := s.client(kgo.TransactionalID("t"))
			for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
				must(t, producer.BeginTransaction())
				s.produceLarge(producer, "orders", 160)
				must(t, producer.EndTransaction(t.Context(), commit))
			}
			s.expectRecords("orders --isolation read_committed", 160)
			must(t, s.AwaitInSync(t.Context()))
			must(t, s.Stop())
			restored := s.Nodes[0]
			files := segmentFiles(t, "orders", restored.DataDir)
			log, backup := filepath.Dir(files[0]), t.TempDir()
			must(t, os.CopyFS(backup, os.DirFS(log)))
			lost := features.Span{First: storedBatches(t, files[1:2])[0].BaseOffset()}
			for _, n := range s.Nodes {
				lost.Last = int64(removeSegment(t, segmentFiles(t, "orders", n.DataDir), 1, ".*")) - 1
			}
			must(t, s.Start(t.Context()))
			s.acceptAsAdvised("orders", features.Spans{lost})
			must(t, s.AwaitInSync(t.Context()))
			must(t, s.Stop())

			must(t, errors.Join(os.RemoveAll(log), os.CopyFS(log, os.DirFS(backup))))
			if othersDamaged {
				for _, n := range s.Nodes[1:] {
					flipBit(t, "orders", 160, n.DataDir)
				}
			}
			must(t, s.Start(t.Context()))
			if othersDamaged {
				_, _ = s.exec(append(s.argv("consume orders --until end"), "--timeout", "1s"))
				must(t, devcluster.Await(t.Context(), "a healthy partition", func(context.Context) error {
					_, _ = s.exec(s.argv("topic accept-gap orders -p 0 --yes"))
					_, err := s.exec(s.argv("cluster status"))
					return err
				}))
			}
			must(t, devcluster.Await(t.Context(), "the replacement of the restored records", func(context.Context) error {
				if slices.ContainsFunc(storedBatches(t, segmentFiles(t, "orders", restored.DataDir)), func(b storedBatch) bool {
					return lost.First <= b.BaseOffset() && b.BaseOffset() <= lost.Last && bytes.Contains(b.Batch, []byte("xxx"))
				}) {
					return errors.New("they are still stored")
				}
				return nil
			}))
			s.eventually("cluster status", "is healthy")
			if got := strings.Count(s.run("salvage export orders", ""), `"offset":`); got != int(lost.Last)-160 {
				t.Errorf("%d committed records of offsets %v are set aside", got, lost)
			}
			s.assign("orders", 1, 2, 3)
			_, _ = s.exec(s.argv("cluster elect orders"))
			s.eventually(fmt.Sprint("consume orders -n 1 --json --from ", lost.First), fmt.Sprintf(`"offset":%d,`, lost.Last+1))
			s.expectRecords("orders --isolation read_committed", 320-int(lost.Last))
			if !othersDamaged {
				s.expectEqualReplicas("orders")
			}
		})
	}
}

package opstest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/test/kit/testenv"
)

// The lost segment has the end of an aborted transaction, its marker, and the beginning of a committed one.
func TestRestoredReplicaFollowsAnAcceptedGap(t *testing.T) {
	t.Parallel()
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
			lost := adminwire.Span{First: storedBatches(t, files[1:2])[0].BaseOffset()}
			for _, n := range s.Nodes {
				lost.Last = int64(removeSegment(t, segmentFiles(t, "orders", n.DataDir), 1, ".*")) - 1
			}
			must(t, s.Start(t.Context()))
			s.acceptAsAdvised("orders", adminwire.Spans{lost})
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

// restorableGap has lost the second segment of "orders" on every replica. It had the marker of the first transaction,
// which was committed. The second one was aborted.
type restorableGap struct {
	*site
	lost        adminwire.Spans
	log, backup string
}

func newRestorableGap(t *testing.T) *restorableGap {
	g := &restorableGap{site: startSite(t)}
	g.run("topic create orders -p 1 --config segment.bytes=1048576", "")
	g.assign("orders", 1, 2, 3)
	producer := g.client(kgo.TransactionalID("t"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		must(t, producer.BeginTransaction())
		g.produceLarge(producer, "orders", 160)
		must(t, producer.EndTransaction(t.Context(), commit))
	}
	g.expectRecords("orders --isolation read_committed", 160)
	g.stopInSync()
	return g
}

func (g *restorableGap) stopInSync() {
	must(g.t, g.AwaitInSync(g.t.Context()))
	must(g.t, g.Stop())
}

// backUpAndLose copies the first node's log, removes the segment everywhere, and accepts that.
func (g *restorableGap) backUpAndLose(forget bool) {
	files := segmentFiles(g.t, "orders", g.Nodes[0].DataDir)
	g.log, g.backup = filepath.Dir(files[0]), g.t.TempDir()
	must(g.t, os.CopyFS(g.backup, os.DirFS(g.log)))
	g.lost = adminwire.Spans{{First: storedBatches(g.t, files[1:2])[0].BaseOffset(), Last: storedBatches(g.t, files[2:3])[0].BaseOffset() - 1}}
	for _, n := range g.Nodes {
		files := segmentFiles(g.t, "orders", n.DataDir)
		snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(files[0]), "*.snapshot"))
		if !forget {
			snapshots = nil
		}
		for _, file := range append(snapshots, files[1]) {
			must(g.t, os.Remove(file))
		}
	}
	must(g.t, g.Start(g.t.Context()))
	g.acceptAsAdvised("orders", g.lost)
	g.stopInSync()
}

func (g *restorableGap) restore() {
	must(g.t, errors.Join(os.RemoveAll(g.log), os.CopyFS(g.log, os.DirFS(g.backup))))
}

func (s *site) electBroker(id int32) {
	must(s.t, devcluster.Await(s.t.Context(), fmt.Sprint("the leadership of broker ", id), func(ctx context.Context) error {
		_, _ = s.exec(s.argv("cluster elect orders"))
		if topics, err := kadm.NewClient(s.client()).ListTopics(ctx, "orders"); err != nil || topics["orders"].Partitions[0].Leader != id {
			return fmt.Errorf("broker %d does not lead: %v", id, err)
		}
		return nil
	}))
}

// The first acceptance keeps the commit. By the second one every replica has forgotten it, and only the metadata has it.
func TestRestoredReplicaFollowsTheLastAcceptance(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	g := newRestorableGap(t)
	g.backUpAndLose(false)
	g.backUpAndLose(true)
	g.restore()
	must(t, g.Start(t.Context()))
	g.electBroker(1)
	g.awaitTotal("ringlog_engine_repaired_ranges_total", 1)
	g.eventually("cluster status", "is healthy")
	g.expectRecords("orders --isolation read_committed", int(g.lost[0].First))
	g.expectEqualReplicas("orders")
}

func TestRestoredLeaderServesNoRecordOfAGap(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	g := newRestorableGap(t)
	g.backUpAndLose(false)
	g.restore()
	must(t, g.Start(t.Context()))
	g.awaitTotal("ringlog_engine_repaired_ranges_total", 1)
	g.stopInSync()

	// After a second restore the broker must replace its salvage entry, which is corrupt and cannot be removed.
	g.restore()
	entry, _ := filepath.Glob(filepath.Join(filepath.Dir(g.log), "*.salvage", "*.log"))
	corrupt(t, entry[0], 5000)
	chattr := func(flag string) error { return exec.Command("chattr", flag, filepath.Dir(entry[0])).Run() }
	if err := chattr("+i"); err != nil {
		const noChattr = "an immutable directory needs chattr, root, and a file system such as ext4 or XFS: "
		t.Skip(noChattr, err)
	}
	defer func() { _ = chattr("-i") }() // it may be gone
	must(t, g.Start(t.Context()))
	g.electBroker(1)

	// All records after the gap belong to the aborted transaction.
	read := fmt.Sprint("consume orders -n 1 --json --isolation read_uncommitted --from ", g.lost[0].First)
	if output, _ := g.exec(append(g.argv(read), "--timeout", "2s")); strings.Contains(output, `"offset":`) {
		t.Errorf("a record of the gap is served: %.80s", output)
	} else if !strings.Contains(output, `"error":`) {
		t.Errorf("consume does not give up: %q", output)
	}
	g.awaitRemedy("records-unreadable", "cannot set them aside")
	must(t, chattr("-i"))
	g.eventually(read, fmt.Sprintf(`"offset":%d,`, g.lost[0].Last+1))
	g.eventually("cluster status", "is healthy")
	g.expectEqualReplicas("orders")
}

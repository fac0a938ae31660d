package opstest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/test/kit/testenv"
)

// restoreSite is a site with the topic orders, of three partitions, and the values acknowledged so far.
type restoreSite struct {
	*site
	written []string
}

func startRestoreSite(t *testing.T, settings ...string) *restoreSite {
	t.Parallel()
	s := &restoreSite{site: startSite(t, settings...)}
	s.createTopic("orders", 3)
	s.write()
	s.eventually("cluster status", "is healthy")
	return s
}

// write has one record acknowledged in each partition and returns the producer's id.
func (s *restoreSite) write() int64 {
	client := s.client(kgo.DefaultProduceTopic("orders"))
	defer client.Close()
	var records []*kgo.Record
	for range 3 {
		s.written = append(s.written, fmt.Sprintf("%04d", len(s.written)))
		records = append(records, kgo.StringRecord(s.written[len(s.written)-1]))
	}
	must(s.t, client.ProduceSync(s.t.Context(), records...).FirstErr())
	return records[0].ProducerID
}

// snapshot copies the directory of a node that is stopped, or frozen for the purpose, and returns how to put it back.
func (s *restoreSite) snapshot(n *devcluster.Node) (restore func()) {
	saved := n.DataDir + ".snapshot"
	n.Pause()
	must(s.t, exec.Command("cp", "-a", n.DataDir, saved).Run())
	n.Resume()
	return func() {
		must(s.t, os.RemoveAll(n.DataDir))
		must(s.t, os.Rename(saved, n.DataDir))
	}
}

// startLed starts some nodes and waits until they lead every partition.
func (s *restoreSite) startLed(nodes ...*devcluster.Node) {
	must(s.t, (&devcluster.Cluster{Nodes: nodes}).Start(s.t.Context()))
	for _, n := range s.Nodes {
		if !n.Running() {
			s.eventually("cluster status --json", `"state": "fenced"`)
		}
	}
	s.eventually("cluster status", " 0 offline")
}

func (s *restoreSite) expect(want []string) {
	s.t.Helper()
	s.eventually("cluster status", "is healthy")
	if got := slices.Sorted(strings.FieldsSeq(s.run("consume orders --until end", ""))); !slices.Equal(got, want) {
		s.t.Fatalf("stored %q, want %q", got, want)
	}
}

func TestStaleNodeAfterPowerLoss(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	first, intact, stale := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	for _, order := range [][]*devcluster.Node{{stale, first, intact}, {stale, intact, first}, {first, intact, stale}} {
		restore := s.snapshot(stale)
		s.write()
		s.eventually("cluster status", "is healthy")
		first.Kill() // the first node to be fenced is not eligible afterwards
		s.eventually("cluster status", "fenced")
		s.Kill()
		restore()
		s.startLed(order[:2]...)
		must(t, order[2].Start(t.Context()))
		s.expect(s.written)
	}
}

func TestStaleNodeUnderARunningController(t *testing.T) {
	s := startRestoreSite(t)
	controller := runJSON[struct{ Controller int }](s.site, "cluster status").Controller
	stale := s.Nodes[controller%3]
	restore := s.snapshot(stale)
	s.createTopic("later", 1)
	s.write()
	stale.Kill()
	restore()
	must(t, stale.Start(t.Context()))
	s.expect(s.written)
	s.run("topic describe later", "later")
}

// restoreAll leaves the third node stopped on a snapshot with more records, topics and controller terms than the
// snapshots from which the other two are running. It returns the producer that only the newest snapshot knows.
func (s *restoreSite) restoreAll() (lostProducer int64) {
	restores := []func(){s.snapshot(s.Nodes[0]), s.snapshot(s.Nodes[1])}
	for _, n := range s.Nodes {
		must(s.t, n.Stop())
		must(s.t, n.Start(s.t.Context()))
		s.eventually("cluster status", "is healthy")
	}
	s.run("topic create later", "")
	lostProducer = s.write()
	s.run("cluster elect", "") // a follower learns the high watermark with the next change
	s.expect(s.written)
	must(s.t, s.Nodes[2].Stop())
	s.Kill()
	for _, restore := range restores {
		restore()
	}
	s.startLed(s.Nodes[:2]...)
	return lostProducer
}

func TestNewestSnapshotStartsLast(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	s.restoreAll()
	must(t, s.Nodes[2].Launch())
	s.expectDeletionsWait()
	s.startAndDiscard(s.Nodes[2])
	s.expect(s.written)
	if _, err := os.Stat(raftctl.DiscardedPath(s.Nodes[2].DataDir)); err != nil {
		t.Errorf("the replaced metadata was not kept: %v", err)
	}
}

func TestSnapshotsConflictWithNewRecords(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t, "ringlog.salvage.max.bytes=1") // nothing can be set aside
	lostProducer := s.restoreAll()
	if producer := s.write(); producer < lostProducer+1000 && producer > lostProducer-1000 {
		t.Errorf("producer %d is in the block of %d, which was in use before the restore", producer, lostProducer)
	}
	s.startAndDiscard(s.Nodes[2])
	s.eventually("cluster status", "3 partitions have a follower with committed records that the leader lacks")
	s.eventually("cluster status", "1 to 1")
	s.expectDisputesEverywhere(3)
	s.Nodes[2].Kill()
	must(t, s.Nodes[2].Start(t.Context()))
	s.awaitDoubts(s.Nodes[2], 3)
	s.run("cluster elect orders --unclean", "records from offset 1 on may be lost")
	s.expect(slices.Delete(s.written, 3, 6))
	s.awaitDoubts(s.Nodes[2], 0)
}

// awaitDoubts waits until a node has recorded that so many of its logs may be from another history.
func (s *restoreSite) awaitDoubts(n *devcluster.Node, want int) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "the doubted logs", func(context.Context) error {
		if text, _ := os.ReadFile(filepath.Join(n.DataDir, "doubted-logs")); len(strings.Fields(string(text))) != want {
			return fmt.Errorf("%q, want %d", text, want)
		}
		return nil
	}))
}

// Two histories can have the same indexes and terms, which is all that raft compares.
func TestOtherMetadataUnderTheSameTermIsReplaced(t *testing.T) {
	s := startRestoreSite(t)
	node := s.Nodes[2]
	must(t, node.Stop())
	stored, err := raftctl.Inspect(raftctl.Path(node.DataDir))
	must(t, err)
	other, _, _, err := meta.Apply(stored.Image, stored.Image.Index, meta.SkipProducerIDs{Count: 1})
	must(t, err)
	at := slices.IndexFunc(stored.Entries, func(e raftctl.InspectedEntry) bool { return e.Index == other.Index })
	store, err := raftctl.Open(t.Context(), node.DataDir, raftctl.Options{NodeID: node.ID, ClusterID: other.ClusterID, Replace: true,
		Join: &raftctl.Snapshot{Term: stored.Entries[at].Term, Image: meta.AppendImage(nil, other)}})
	must(t, err)
	must(t, store.Close())
	must(t, node.Start(t.Context()))
	if _, err := os.Stat(raftctl.DiscardedPath(node.DataDir) + ".2"); err != nil {
		t.Errorf("the node kept its metadata, or overwrote the earlier copy: %v", err)
	}
	s.expect(s.written)
}

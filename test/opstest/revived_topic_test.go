package opstest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/raftctl"
	"ringlog/test/kit/testenv"
)

func TestDeletionReachesANodeThatWasDownOrRestored(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	node := s.Nodes[2]
	s.run("topic create first -p 1", "")
	s.run("topic create second -p 1", "")
	s.eventually("cluster status", "is healthy")
	restore := s.snapshot(node)
	must(t, node.Stop())
	s.run("topic delete first --yes", "")
	must(t, node.Start(t.Context()))
	s.expect(s.written)
	awaitProbe(t, node, "/metrics", 200, "ringlog_metadata_tombstones 0")
	s.run("cluster status", "is healthy")

	must(t, node.Stop())
	s.run("topic delete second --yes", "")
	restore()
	must(t, node.Start(t.Context()))
	s.expect(s.written)
	awaitProbe(t, node, "/metrics", 200, "ringlog_metadata_tombstones 0")
	s.run("cluster status --json", "broker 3 has 1 left-over log(s)") // that of first, whose tombstone is gone
}

// Only its disk shows that node 1 has served the topic after the deletion.
func TestRevivedTopicOutlastsItsDeletionAfterAMetadataRestore(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	s.run("topic create revived -p 1", "")
	s.fill("revived", 2, 1)
	s.eventually("cluster status", "is healthy")
	must(t, s.Nodes[0].Stop())
	metadata, err := os.ReadFile(raftctl.Path(s.Nodes[0].DataDir))
	must(t, err)
	beforeDeletion := s.snapshot(s.Nodes[1])
	s.run("topic delete revived --yes", "")
	s.eventually("cluster status", "3 partitions")
	s.Kill()
	afterDeletion := s.Nodes[1].DataDir + ".later"
	must(t, os.Rename(s.Nodes[1].DataDir, afterDeletion))
	beforeDeletion()
	s.startLed(s.Nodes[:2]...)
	s.fill("revived", 3, 1)

	s.Kill()
	must(t, os.RemoveAll(s.Nodes[1].DataDir))
	must(t, os.Rename(afterDeletion, s.Nodes[1].DataDir))
	must(t, os.WriteFile(raftctl.Path(s.Nodes[0].DataDir), metadata, 0o600))
	must(t, (&devcluster.Cluster{Nodes: slices.Clone(s.Nodes)}).Start(t.Context()))
	s.eventually("cluster status", "broker 1 has 1 log(s) that no metadata lists")
	s.run("cluster logs adopt revived", "Adopted as topic revived")
	s.eventually("consume revived --until end --json", `"offset":4`)
}

// A restore brings back a deleted topic, which takes writes. The operator then keeps the history with the deletion.
// The disks have no record of their history, as when it could not be written.
func TestWritesToARevivedTopicOutlastItsEarlierDeletion(t *testing.T) {
	testenv.SoakOnly(t)
	testRevivedTopicAfterJoin(t, false)
}

func TestWritesToARevivedTopicOutlastCorruptMetadata(t *testing.T) {
	testenv.SoakOnly(t)
	testRevivedTopicAfterJoin(t, true)
}

func testRevivedTopicAfterJoin(t *testing.T, corrupt bool) {
	s := startRestoreSite(t)
	s.run("topic create revived -p 1", "")
	s.fill("revived", 2, 1)
	s.eventually("cluster status", "is healthy")
	must(t, s.Nodes[0].Stop())
	restore := s.snapshot(s.Nodes[1])
	s.run("topic delete revived --yes", "")
	s.eventually("cluster status", "3 partitions")
	must(t, s.Nodes[2].Stop())
	s.Kill()
	restore()
	s.startLed(s.Nodes[:2]...)
	s.fill("revived", 3, 1)

	s.Kill()
	s.recover(s.Nodes[2])
	for _, node := range s.Nodes[:2] {
		s.recover(node, "--join")
		must(t, os.Remove(filepath.Join(node.DataDir, "ringlog.history")))
	}
	if corrupt {
		must(t, os.WriteFile(raftctl.Path(s.Nodes[0].DataDir), bytes.Repeat([]byte{0xff}, 32<<10), 0o600))
	}
	must(t, (&devcluster.Cluster{Nodes: slices.Clone(s.Nodes)}).Start(t.Context()))
	s.eventually("cluster status", "broker 1 has 1 log(s) that no metadata lists")
	s.eventually("cluster status", "broker 2 has 1 log(s) that no metadata lists") // with or without a tombstone
	s.run("cluster logs adopt revived", "Adopted as topic revived")
	s.eventually("cluster status", " 0 offline")
	s.eventually("consume revived --until end --json", `"offset":4`)
	s.run("topic delete revived --yes", "")
	s.eventually("cluster logs drop revived --yes", "Deleted 1 log")
	s.expect(s.written)
	if status := s.run("cluster status", ""); strings.Contains(status, "log(s)") {
		t.Error(status)
	}
}

// Restored controllers take a running broker to another history, so its disk must record their restarts.
func TestRunningBrokerRecordsTheRestartOfAController(t *testing.T) {
	t.Parallel()
	s := newDedicatedSite(t, 1)
	must(t, s.Start(t.Context()))
	path := filepath.Join(s.Nodes[0].DataDir, "ringlog.history")
	before, err := os.ReadFile(path)
	must(t, err)
	must(t, s.Controllers[0].Stop())
	must(t, s.Controllers[0].Start(t.Context()))
	must(t, devcluster.Await(t.Context(), "the restart", func(context.Context) error {
		if text, err := os.ReadFile(path); err != nil || bytes.Equal(text, before) {
			return fmt.Errorf("the disk has %q (%v)", text, err)
		}
		return nil
	}))
}

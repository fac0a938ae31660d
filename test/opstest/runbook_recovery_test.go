package opstest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"ringlog/test/kit/testenv"
)

func TestRunbookBackUpAndRehearse(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, rehearsal, backup := startSite(t), newSite(t), filepath.Join(t.TempDir(), "backup")
	s.seedOrders()
	must(t, s.Nodes[0].Stop())
	s.block("recovery.md#back-up", s.Nodes[0], "/backup/ringlog", backup).run("").run("is whole")
	must(t, s.Start(t.Context()))

	n := rehearsal.Nodes[0]
	replacements := append(hostNames("test", rehearsal.Nodes), "/backup/ringlog", backup, "./node-1", n.DataDir)
	rehearsal.block("recovery.md#rehearse-a-restore", n, replacements...).run("").run("").serve(n)
	must(t, rehearsal.Start(t.Context()))
	rehearsal.expectOrders()
	s.expectOrders() // without the rehearsal's records
}

func TestRunbookElectUncleanlyAndSalvage(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	n := s.Nodes[2]
	must(t, s.spare.Start(t.Context()))
	s.createOn("orders", s.spare.ID, n.ID)
	s.fill("orders", 5, 1)
	must(t, s.AwaitInSync(t.Context()))
	must(t, n.Stop())
	s.fill("orders", 3, 1)
	must(t, errors.Join(s.spare.Stop(), n.Start(t.Context())))
	s.awaitRemedy("partitions-offline", "")
	s.block("recovery.md#backup-and-recovery", n).exits("--unclean", 1)
	s.block("recovery.md#partitions-without-a-leader", n).run("from offset 5 on")
	s.fill("orders", 1, 2)
	s.expectRecords("orders", 6)

	must(t, s.spare.Start(t.Context()))
	s.eventually("cluster status --json", "salvage-accepted")
	s.block("salvage.md#salvage", n).run("orders").run("").run("replayed").expectLines("lost.jsonl", 3)
	s.expectRecords("orders", 9)
	s.eventually("cluster status", "is healthy")
}

func TestRunbookMissingJournal(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create orders -p 1", "")
	s.fill("orders", 5, 1)
	must(t, errors.Join(n.Stop(), n.Start(t.Context()))) // the segment has the records
	n.Kill()
	journals, _ := filepath.Glob(n.DataDir + "/logs/shard-*.journal")
	for _, path := range journals {
		must(t, os.Remove(path))
	}
	must(t, n.Launch())
	s.awaitRemedy("logs-unproven", "")
	s.block("recovery.md#a-missing-or-corrupt-journal", n).run("")
	must(t, errors.Join(n.Stop(), n.Start(t.Context())))
	s.fill("orders", 1, 1)
	s.expectRecords("orders", 6)
	s.run("cluster status", "is healthy")
}

func TestRunbookCorruptMetadata(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	n := s.Nodes[0]
	s.run("topic create orders -p 3", "")
	s.fill("orders", 30, 1)
	s.corruptMetadata(n)
	s.fails(n.Argv, "metadata is corrupt")
	s.block("nodes.md#replace-a-disk", n).run("")
	must(t, n.Start(t.Context()))
	s.eventually("cluster status", "is healthy")

	s.Kill()
	s.corruptMetadata(s.Nodes...)
	s.joinInVain(s.Nodes...)
	s.awaitWaitFix("reset", 3)
	s.block("recovery.md#nodes-that-wait-at-startup", n).exits("metadata reset", 1)
	s.Kill()
	for _, n := range s.Nodes {
		s.block("recovery.md#missing-or-corrupt-metadata", n).run("")
	}
	must(t, s.Start(t.Context()))
	s.awaitRemedy("logs-unlisted", "")
	s.block("recovery.md#unlisted-logs", n).run("orders").run("orders").run("Adopted")
	s.block("recovery.md#unlisted-logs/2", n).run("Deleted 6 logs")
	s.eventually("cluster status", "is healthy")
	s.awaitReplicas(map[string]int{"orders": 3})
	s.expectRecords("orders", 30)
}

func TestRunbookLostIdentity(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create orders", "")
	s.fill("orders", 5, 1)
	must(t, errors.Join(n.Stop(), os.Remove(n.DataDir+"/ringlog.properties")))
	s.fails(n.Argv, "holds data without ringlog.properties")
	s.block("recovery.md#a-lost-identity", n).run("")
	must(t, n.Start(t.Context()))
	s.expectRecords("orders", 5)
	s.run("cluster status", "is healthy")
}

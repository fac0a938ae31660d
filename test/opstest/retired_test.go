package opstest

import (
	"testing"

	"ringlog/test/kit/testenv"
)

// The other replicas are rolled back in place while the third node starts without its mount, so only its retired
// directory has the second write.
func salvageAndLoseTheMount(t *testing.T) (s *restoreSite, mount func()) {
	s = startRestoreSite(t)
	third := s.Nodes[2]
	restores := []func(){s.snapshot(s.Nodes[0]), s.snapshot(s.Nodes[1])}
	s.write()
	s.Kill()
	for i, restore := range restores {
		restore()
		hideCopy(t, s.Nodes[i].DataDir)
	}
	mount = s.unmount(third)
	must(t, s.Start(t.Context()))
	s.expect(s.written[:3])
	s.write()

	must(t, third.Stop())
	mount()
	s.fails(third.Argv, "run ringlog cluster recover --join")
	s.block("recovery.md#replaced-directories", third).run("")
	must(t, third.Start(t.Context()))
	s.fails(s.argv("cluster status"), "")
	s.eventually("cluster logs list --json", `"logs": []`)
	s.awaitRemedy("records-salvaged", "salvage replay")

	must(t, third.Stop()) // the mount goes missing again, now with the only copy of the salvage
	mount = s.unmount(third)
	must(t, third.Start(t.Context()))
	s.awaitRemedy("salvage-lost", "start its node with it")
	s.run("salvage list", "evicted (missing)")
	return s, mount
}

func TestMissingSalvageCanBeGivenUp(t *testing.T) {
	testenv.SoakOnly(t)
	s, _ := salvageAndLoseTheMount(t)
	s.fails(s.argv("salvage replay --all --execute"), "start its node with it")
	s.run("salvage drop --all --execute", "")
	s.eventually("cluster status", "is healthy")
}

func TestRunbookRetiredDirectoryBringsBackItsRecords(t *testing.T) {
	s, mount := salvageAndLoseTheMount(t)
	third := s.Nodes[2]
	must(t, third.Stop())
	mount()
	s.recover(third, "--join")
	must(t, third.Start(t.Context()))
	s.run("salvage replay --all --execute", "")
	s.expect(s.written)
}

func TestRetiredDirectoryWithoutExtraRecordsLeavesNothing(t *testing.T) {
	s := startRestoreSite(t)
	third := s.Nodes[2]
	third.Kill()
	mount := s.unmount(third)
	must(t, third.Start(t.Context()))
	s.write()
	s.expect(s.written)
	must(t, third.Stop())
	mount()
	s.recover(third, "--join")
	must(t, third.Start(t.Context()))
	third.Kill() // the comparison outlasts a restart
	must(t, third.Start(t.Context()))
	s.expect(s.written)
	s.run("cluster logs list --json", `"logs": []`)
	s.run("salvage list --json", `"entries": []`)
}

func TestRetiredDirectoryBringsBackAnOfflinePartition(t *testing.T) {
	s := startRestoreSite(t)
	third := s.Nodes[2]
	s.createOn("single", third.ID)
	s.fill("single", 3, 1)
	must(t, third.Stop())
	mount := s.unmount(third)
	third.Argv = append(third.Argv, "--set", "ringlog.discard.last.copies=true")
	must(t, third.Start(t.Context()))
	must(t, third.Stop())
	mount()
	s.recover(third, "--join")
	must(t, third.Start(t.Context()))
	s.eventually("cluster status --fixes", "the former logs on broker 3")
	s.run("cluster accept-loss --yes", "")
	s.expect(s.written)
	s.expectRecords("single", 3)
}

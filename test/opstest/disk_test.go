package opstest

import (
	"os"
	"testing"
)

func TestEmptyDirectoryDoesNotReplaceTheLastCopy(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.run("topic create local --replication-factor 1", "") // the first partition goes to broker 1
	s.fill("local", 3, 1)
	n := s.Nodes[0]
	must(t, n.Stop())
	must(t, os.Rename(n.DataDir, n.DataDir+".unmounted"))
	s.fails(n.Argv, "last copy of 1 partition(s), including local-0")
	must(t, os.RemoveAll(n.DataDir))
	must(t, os.Rename(n.DataDir+".unmounted", n.DataDir))
	must(t, n.Start(t.Context()))
	s.run("consume local --until end --json", `"offset":2`)

	must(t, n.Stop())
	must(t, os.RemoveAll(n.DataDir))
	n.Argv = append(n.Argv, "--set", "ringlog.discard.last.copies=true")
	must(t, n.Start(t.Context()))
	s.run("cluster elect local --unclean", "may be lost")
	s.eventually("cluster status", "is healthy")
}

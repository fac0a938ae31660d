package opstest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"ringlog/test/kit/testenv"
)

func TestIdentityIsNotTakenFromAnotherNodesMetadata(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders --replication-factor 3", "")
	s.fill("orders", 3, 1)
	must(t, errors.Join(s.AwaitInSync(t.Context()), s.Stop()))
	n, other := s.Nodes[0], s.Nodes[1]
	copied, err := os.ReadFile(filepath.Join(other.DataDir, "metadata.db"))
	must(t, errors.Join(err, os.WriteFile(filepath.Join(n.DataDir, "metadata.db"), copied, 0o600)))
	for _, n := range s.Nodes[:2] {
		must(t, os.Remove(filepath.Join(n.DataDir, "ringlog.properties")))
	}
	s.fails([]string{n.Argv[0], "disk", "identify", n.DataDir, "--apply-variables"}, "are those of node 1")
	s.onHost("disk", "identify", other.DataDir, "--apply-variables")
}

package opstest

import (
	"strings"
	"testing"

	"ringlog/test/kit/testenv"
)

// Broker 2 never sees the short retention, as if its leader alone had applied it.
func TestFollowerSetsAsideWhatItsRetentionKeeps(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startClockSite(t, 2, 1)
	s.store("orders", map[string]*string{"min.insync.replicas": new("1")})
	s.store("trimmed", map[string]*string{"min.insync.replicas": new("1")})
	s.store("brief", map[string]*string{"min.insync.replicas": new("1")})
	must(t, s.Nodes[1].Stop())
	s.run("topic trim trimmed --partition 0 --to 5 --yes", "")
	s.run("config set topic brief retention.ms=1ms --yes", "")
	s.run("config set topic orders retention.ms=1ms --yes", "")
	s.awaitExpiry("brief")
	s.awaitExpiry("orders")
	s.run("config set topic orders retention.ms=-1", "")
	must(t, s.Nodes[1].Start(t.Context()))
	s.eventually("cluster status", "broker 2 has set aside 20 record(s) in 2 range(s) as salvage")
	if list := s.run("salvage list", "retention"); strings.Contains(list, "trimmed") || strings.Contains(list, "brief") {
		t.Errorf("a justified deletion is set aside:\n%s", list)
	}
	s.run("salvage replay --all --execute", "")
	s.expectRecords("orders")
	s.eventually("cluster status --json", `"findings": []`)
}

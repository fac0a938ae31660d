package opstest

import (
	"testing"

	"ringlog/test/kit/testenv"
)

func TestRunbookRollingRestart(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 3", "")
	verify := s.load("orders")
	for _, n := range s.Nodes {
		awaitProbe(t, n, "/restartz", 200, "safe to stop")
		must(t, n.Stop())
		must(t, n.Start(t.Context()))
	}
	s.eventually("cluster status", "is healthy")
	s.eventually("cluster elect", "No election is needed")
	verify()
}

func TestRejectedOperationsChangeNothing(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders --replication-factor 1", "") // the first partition goes to broker 1
	must(t, s.Nodes[2].Stop())
	s.eventually("cluster status", "fenced")
	s.fails(s.argv("cluster decommission 1 --dry-run"), "quorum would be lost")
	s.fails(s.argv("cluster decommission 1"), "quorum would be lost")
	s.fails(s.argv("cluster voters remove 3 3"), "named twice")
	s.assign("orders", 3)
	s.run("cluster balance --throttle 50MiB/s", "waiting for broker 3")
	s.fails(s.argv("cluster decommission 33 --cancel"), "no broker 33")
	s.run("cluster balance --cancel", "Canceled 1 move")
}

func TestBrokerRoleJoinsAsALearner(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.run("cluster voters remove 3", "Voters: 1, 2 ") // any other new node would take the free vote
	s.spare.Argv = append(s.spare.Argv, "--set", "process.roles=broker")
	must(t, s.spare.Start(t.Context()))
	s.run("topic create orders --replication-factor 4", "")
	s.run("cluster voters", "Voters: 1, 2 ")
}

package opstest

import "testing"

func TestFounderIsReadyForReplicatedTopics(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, n := range s.Nodes[1:] {
		must(t, n.Launch())
	}
	must(t, s.Nodes[0].Start(t.Context()))
	s.Nodes = s.Nodes[:1]
	s.run("topic create orders --replication-factor 3", "")
	s.fill("orders", 3, 1)
}

package opstest

import "testing"

// Frozen voters reject no connection, and a learner never campaigns.
func TestLearnerReportsThatItsVotersAreGone(t *testing.T) {
	t.Parallel()
	s := startSite(t, "broker.session.timeout.ms=3000")
	must(t, s.spare.Start(t.Context()))
	for _, n := range s.Nodes {
		n.Pause()
	}
	awaitProbe(t, s.spare, "/healthz", 503, "the quorum has no leader")
}

package health

import (
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestWaitForTokenVotersRecommendsNoRecovery(t *testing.T) {
	w := waits{reports: []adminwire.StartupWait{{NodeID: 1, Reason: adminwire.AwaitsTokenVoters}}, holds: map[int32]adminwire.Holding{1: adminwire.HoldsMetadata}}
	if p := w.problem(false); !strings.HasPrefix(p.Remedy, "Start all voters") {
		t.Errorf("the remedy is %q", p.Remedy)
	}
}

package health

import (
	"strings"
	"testing"

	"ringlog/internal/base/features"
)

func TestWaitForTokenVotersRecommendsNoRecovery(t *testing.T) {
	w := waits{reports: []features.StartupWait{{NodeID: 1, Reason: features.AwaitsTokenVoters}}, holds: map[int32]features.Holding{1: features.HoldsMetadata}}
	if p := w.problem(false); !strings.HasPrefix(p.Remedy, "Start all voters") {
		t.Errorf("the remedy is %q", p.Remedy)
	}
}

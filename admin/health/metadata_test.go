package health

import (
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestConflictThatPausesExpiryIsOneProblem(t *testing.T) {
	b := Broker{MetadataConflicts: []adminwire.MetadataConflict{{NodeID: 3}}, Expiry: &adminwire.Expiry{Paused: adminwire.PauseMetadataConflict, PausedSeconds: 60}}
	if found := Judge(Facts{Brokers: []Broker{b}}); len(found) != 1 || found[0].Kind != MetadataConflict {
		t.Errorf("%+v", found)
	}
}

func TestDiscardedConflictAsksForAStart(t *testing.T) {
	stale := Broker{MetadataConflicts: []adminwire.MetadataConflict{{NodeID: 3, Revision: 9}, {NodeID: 4, Revision: 8}}}
	told := Broker{MetadataConflicts: []adminwire.MetadataConflict{{NodeID: 3, Revision: 9, Discarded: true}, {NodeID: 4, Revision: 7, Discarded: true}}}
	found := Judge(Facts{Brokers: []Broker{stale, told}})
	if len(found) != 2 {
		t.Fatalf("%+v", found)
	}
	if p := found[0]; *p.Broker != 3 || len(p.Fixes) != 1 || p.Fixes[0].Steps[1].Action != adminwire.ActionStart {
		t.Errorf("the discarded node: %+v", p)
	}
	if p := found[1]; len(p.Fixes) != 2 || !strings.Contains(p.Remedy, "on node 4") {
		t.Errorf("the undecided node: %+v", p)
	}
}

// The brokers keep the report of a node that has stopped, and do not learn of a discard there.
func TestDiscardIsFollowedByAStart(t *testing.T) {
	found := Judge(Facts{Brokers: []Broker{{MetadataConflicts: []adminwire.MetadataConflict{{NodeID: 3}}}}})
	if got := found[0].Fixes[1].String(); !strings.HasSuffix(got, "--yes`; start node 3 (if it is stopped)") {
		t.Error(got)
	}
}

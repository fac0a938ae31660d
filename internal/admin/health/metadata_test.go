package health

import (
	"testing"

	"ringlog/internal/base/features"
)

func TestConflictThatPausesExpiryIsOneProblem(t *testing.T) {
	b := Broker{MetadataConflicts: []features.MetadataConflict{{NodeID: 3}}, Expiry: &features.Expiry{Paused: features.PauseMetadataConflict, PausedSeconds: 60}}
	if found := Judge(Facts{Brokers: []Broker{b}}); len(found) != 1 || found[0].Kind != MetadataConflict {
		t.Errorf("%+v", found)
	}
}

func TestReplacedMetadataFailsUnlessItIsMinor(t *testing.T) {
	b := Broker{MetadataConflicts: []features.MetadataConflict{{NodeID: 1, Replaced: true}, {NodeID: 2, Replaced: true, Minor: true}}}
	found := Judge(Facts{Brokers: []Broker{b, b}})
	if len(found) != 2 || *found[0].Broker != 1 || !found[0].Unhealthy || *found[1].Broker != 2 || found[1].Unhealthy {
		t.Errorf("%+v", found)
	}
}

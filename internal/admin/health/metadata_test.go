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

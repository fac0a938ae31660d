package clusterstatus

import (
	"testing"

	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

func TestOnlyWaitsOfAbsentMembersCount(t *testing.T) {
	s := Status{Controller: 1, Brokers: []*Broker{{ID: 1, State: Up, facts: health.Broker{Unregistered: []int32{3}}}, {ID: 2, State: Fenced}}}
	responses := []health.Broker{{}}
	for id := range int32(5) {
		responses = append(responses, health.Broker{Waiting: &adminwire.StartupWait{NodeID: id}})
	}
	if waits := s.waitsOfMembers(responses); len(waits) != 2 || waits[0].NodeID != 2 || waits[1].NodeID != 3 {
		t.Errorf("waits: %+v", waits)
	}
	if s.Controller = -1; len(s.waitsOfMembers(responses)) > 0 {
		t.Error("waits are reported without a controller")
	}
}

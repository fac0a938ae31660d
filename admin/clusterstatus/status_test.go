package clusterstatus

import (
	"testing"

	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

func TestOnlyNewerMetadataReplacesTheSeedsView(t *testing.T) {
	for index, want := range map[uint64]bool{4: false, 6: true} {
		s := Status{Brokers: []*Broker{
			{ID: 1, State: Up, facts: health.Broker{MetadataIndex: 5}},
			{ID: 2, State: Up, facts: health.Broker{MetadataIndex: index, Absences: map[int32]adminwire.Absence{1: adminwire.AbsenceSilent}}},
		}}
		if got := s.betterInformed() == s.Brokers[1]; got != want {
			t.Errorf("at index %d: %t", index, got)
		}
	}
}

func TestStaleViewOfAnOlderReleaseIsIgnored(t *testing.T) {
	s := Status{Brokers: []*Broker{
		{ID: 1, State: Up},
		{ID: 2, State: Up, facts: health.Broker{MetadataIndex: 4, Absences: map[int32]adminwire.Absence{1: adminwire.AbsenceStopped}}},
		{ID: 3, State: Up, facts: health.Broker{MetadataIndex: 5}},
	}}
	if witness := s.betterInformed(); witness != nil {
		t.Errorf("broker %d replaces a newer view", witness.ID)
	}
}

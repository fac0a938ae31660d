package clusterstatus

import (
	"fmt"
	"testing"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

func TestUpgradeStates(t *testing.T) {
	at := func(id int32, level, supported int16) *Broker {
		return &Broker{ID: id, finalizedLevel: level, SupportedLevel: supported}
	}
	controllers := []adminwire.Controller{{ID: 7, State: adminwire.ControllerUp, SupportedLevel: 2}, {ID: 8, State: adminwire.ControllerFenced, SupportedLevel: 3},
		{ID: 9, State: adminwire.ControllerUp, SupportedLevel: 3}}
	for want, s := range map[string]Status{
		"1 of 1, behind [], queues unsupported, incomplete false":      {Brokers: []*Broker{at(1, 1, 1)}},
		"1 of 3, behind [2], queues pending, incomplete false":         {Brokers: []*Broker{at(1, 1, 3), at(2, 1, 1)}},
		"2 of 3, behind [2 3 7 8], queues finalized, incomplete false": {Brokers: []*Broker{at(1, 2, 3), at(2, 2, 2), at(3, 0, 0)}, Controllers: controllers},
		"1 of 3, behind [], queues on-demand, incomplete false":        {Brokers: []*Broker{{finalizedLevel: 1, SupportedLevel: 3, standalone: true}}},
		"3 of 99, behind [], queues finalized, incomplete true":        {Brokers: []*Broker{at(1, 3, 99)}},
	} {
		s.addLevels()
		u, err := s.Upgrade()
		if err != nil {
			t.Fatal(err)
		}
		queues := u.Features[meta.FeatureQueues]
		if got := fmt.Sprintf("%d of %d, behind %v, %s %s, incomplete %t", u.FeatureLevel, u.AvailableLevel, u.Behind, queues.Name, queues.State, u.Incomplete); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	if u, err := new(Status).Upgrade(); err == nil {
		t.Errorf("without a response: %+v", u)
	}
}

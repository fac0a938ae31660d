package health

import (
	"testing"

	"ringlog/internal/adminwire"
)

func TestOnlyABrokerThatIsCutOffIsToBeStopped(t *testing.T) {
	cutOff := Judge(Facts{Brokers: []Broker{{ID: 1, Unreachable: []int32{2}}, {ID: 2, Unreachable: []int32{1, 3}}, {ID: 3, Unreachable: []int32{2}}}})[0]
	if last := cutOff.Fixes[len(cutOff.Fixes)-1].Steps[0]; last.Action != adminwire.ActionStop || *last.Node != 2 {
		t.Errorf("%+v", cutOff)
	}
	if pair := Judge(Facts{Brokers: []Broker{{ID: 1, Unreachable: []int32{2}}, {ID: 2, Unreachable: []int32{1}}}})[0]; len(pair.Fixes) != 1 {
		t.Errorf("%+v", pair)
	}
}

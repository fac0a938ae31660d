package health

import (
	"fmt"
	"regexp"
	"testing"

	"ringlog/internal/adminwire"
)

func TestRecentWaitSuggestsNoRecovery(t *testing.T) {
	type report = adminwire.StartupWait
	type others = map[int32]adminwire.Holding
	const intact = adminwire.HoldsMetadata
	alarming := regexp.MustCompile("recover |reset|acks=1|discard")
	for name, c := range map[string]struct {
		report  report
		routine bool
	}{
		"one pod":             {report{Recent: true, Holds: intact, Others: others{1: adminwire.HoldsQuorum}, Silent: []string{"c:1"}}, true},
		"all pods":            {report{Recent: true, Holds: intact, Silent: []string{"b:1", "c:1"}}, true},
		"the first start":     {report{Recent: true, Holds: adminwire.HoldsNothing, Silent: []string{"b:1"}}, true},
		"a lost quorum":       {report{Holds: intact, Silent: []string{"b:1", "c:1"}}, false},
		"corrupt metadata":    {report{Recent: true, Holds: adminwire.HoldsUnreadable}, false},
		"a peer's is corrupt": {report{Recent: true, Holds: intact, Others: others{1: adminwire.HoldsUnreadable}}, false},
		"a last copy":         {report{Recent: true, Reason: "or set " + discardLastCopies}, false},
		"tokens":              {report{Recent: true, Reason: adminwire.AwaitsTokenVoters}, false},
		"an approval":         {report{Recent: true, Approval: "a=b"}, false},
	} {
		p := startupWaitingRule.find(&Facts{Brokers: []Broker{{Waiting: &c.report}}})[0]
		checkShape(t, p)
		onlyWaits := p.Fixes[0].Steps[0].Action == adminwire.ActionWait && len(p.Fixes) == 1
		if IsRoutineWait(c.report) != c.routine || onlyWaits != c.routine || c.routine && alarming.MatchString(fmt.Sprint(p.Remedy, p.Fixes)) {
			t.Errorf("%s: routine: %t, %s %v", name, IsRoutineWait(c.report), p.Remedy, p.Fixes)
		}
	}
}

// Nodes that have lost their volumes exit and start again, so their waits stay recent.
func TestRestartingNodeDoesNotHideALostQuorum(t *testing.T) {
	p := startupWaitingRule.find(&Facts{Brokers: []Broker{
		{Waiting: &adminwire.StartupWait{NodeID: 0, Holds: adminwire.HoldsNothing, Recent: true}},
		{Waiting: &adminwire.StartupWait{NodeID: 1, Holds: adminwire.HoldsMetadata}},
	}})[0]
	if !p.Fixes[len(p.Fixes)-1].LosesData {
		t.Errorf("no recovery in %v", p.Fixes)
	}
}

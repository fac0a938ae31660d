package health

import (
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestWaitingNodesGetTheLeastDestructiveFix(t *testing.T) {
	type others = map[int32]adminwire.Holding
	const empty, lost, intact = adminwire.HoldsNothing, adminwire.HoldsUnreadable, adminwire.HoldsMetadata
	node := func(id int32, holds adminwire.Holding, term uint64, seen others, silent ...string) Broker {
		return Broker{Waiting: &adminwire.StartupWait{NodeID: id, Directory: "/d", Peers: "p:1", Holds: holds, LastTerm: term, Others: seen, Silent: silent}}
	}
	for name, c := range map[string]struct {
		brokers []Broker
		want    string
		loses   bool
	}{
		"all lost": {[]Broker{node(1, lost, 0, others{2: empty, 9: lost})},
			"stop node 9; on node 1, `ringlog cluster metadata reset --data-dir /d --peers p:1 --yes`; on node 9, `ringlog cluster metadata reset --data-dir DATA_DIR --peers p:1 --yes`; start node 1", true},
		"a broker is intact":      {[]Broker{node(1, lost, 0, others{9: lost}), node(2, intact, 1, others{9: lost})}, "on node 2, `ringlog cluster recover --data-dir /d`", true},
		"a controller is intact":  {[]Broker{node(1, lost, 0, others{9: intact})}, "on node 9, `ringlog cluster recover --data-dir DATA_DIR`", true},
		"the later term":          {[]Broker{node(1, intact, 1, nil, "c:1"), node(2, intact, 2, nil, "c:1")}, "on node 2, `ringlog cluster recover --data-dir /d`", true},
		"a quorum runs":           {[]Broker{node(1, lost, 0, others{2: lost, 9: adminwire.HoldsQuorum})}, "reason", false},
		"it may have a last copy": {[]Broker{{Waiting: &adminwire.StartupWait{Reason: "or set " + discardLastCopies, Others: others{9: adminwire.HoldsQuorum}}}}, discardLastCopies, true},
		"a founder is absent":     {[]Broker{node(1, empty, 0, others{2: empty}, "c:1")}, "correct the peers", false},
	} {
		p := startupWaitingRule.find(&Facts{Brokers: c.brokers})[0]
		checkShape(t, p)
		last := p.Fixes[len(p.Fixes)-1]
		if !strings.Contains(last.String(), c.want) || last.LosesData != c.loses {
			t.Errorf("%s: %v, loses data: %t", name, last, last.LosesData)
		}
		if silent := len(c.brokers[0].Waiting.Silent) > 0; silent != strings.Contains(p.Fixes[0].String(), "start the nodes at c:1,") {
			t.Errorf("%s: the first fix is %v", name, p.Fixes[0])
		}
		if strings.Contains(p.Remedy, "metadata reset") != (name == "all lost") {
			t.Errorf("%s: %s", name, p.Remedy)
		}
	}
}

func TestWaitsInARunningClusterHaveLosslessFixes(t *testing.T) {
	review := adminwire.StartupWait{NodeID: 5, Holds: adminwire.HoldsMetadata, Approval: "ringlog.reviewed.access=ab"}
	cutOff := adminwire.StartupWait{NodeID: 2, Holds: adminwire.HoldsMetadata, Silent: []string{"c:1"}}
	problems := startupWaitingRule.find(&Facts{Waits: []adminwire.StartupWait{review, cutOff, review}})
	if len(problems) != 2 || !strings.HasSuffix(problems[0].Fixes[0].String(), "on node 5, set ringlog.reviewed.access=ab; restart node 5") ||
		!strings.HasPrefix(problems[1].Summary, "nodes [2] wait") {
		t.Fatalf("problems: %+v", problems)
	}
	for _, fix := range append(problems[0].Fixes, problems[1].Fixes...) {
		if fix.LosesData {
			t.Errorf("loses data: %v", fix)
		}
	}
	if remedy := WaitRemedy(review); strings.Contains(remedy, "cluster recover") {
		t.Errorf("the node logs: %s", remedy)
	}
}

func TestApprovalThatBrokersPassOnIsOneProblem(t *testing.T) {
	b := Broker{AwaitedApprovals: []adminwire.StartupWait{{NodeID: 101, Approval: "a=b"}}}
	found := startupWaitingRule.find(&Facts{Brokers: []Broker{b, b}})
	if len(found) != 1 || !strings.Contains(found[0].Remedy, "--set a=b") || !strings.Contains(found[0].Fixes[0].String(), "bootstrap password") {
		t.Errorf("problems: %+v", found)
	}
}

func TestOwnWaitPrecedesAnApprovalThatWasPassedOn(t *testing.T) {
	found := startupWaitingRule.find(&Facts{Brokers: []Broker{{AwaitedApprovals: []adminwire.StartupWait{{NodeID: 2, Approval: "a=old"}}},
		{Waiting: &adminwire.StartupWait{NodeID: 2, Approval: "a=new"}}}})
	if len(found) != 1 || !strings.Contains(found[0].Remedy, "a=new") {
		t.Errorf("problems: %+v", found)
	}
}

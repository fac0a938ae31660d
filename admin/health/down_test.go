package health

import (
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestNoBrokerIsStartedWithoutACondition(t *testing.T) {
	for _, o := range append([]outage{{absence: "of a later release"}}, outages...) {
		for _, p := range Judge(Facts{
			Brokers:    []Broker{{ID: 1, Absences: map[int32]adminwire.Absence{2: o.absence}}, {ID: 2, Down: "fenced"}, {ID: 3, Failure: "no leader"}},
			Partitions: []Partition{{Topic: "t", Offline: true}, {Topic: "t", BelowMinISR: true, Established: 2}},
		}) {
			checkShape(t, p)
			if first := p.Fixes[0]; first.LosesData || first.Steps[0].Note == "" || strings.HasPrefix(p.Remedy, "Start") {
				t.Errorf("%s, %s: %q, %v", o.absence, p.Kind, p.Remedy, first)
			}
		}
	}
}

func TestRemedyAfterACrashSavesRecordsBeforeTheStartup(t *testing.T) {
	for _, o := range append([]outage{unknownOutage}, outages...) {
		before, _, starts := strings.Cut(o.remedy, "start it")
		if starts && !strings.Contains(before, "save its acks=1 records") {
			t.Errorf("%s: %s", o.absence, o.remedy)
		}
	}
}

func TestHeldStartupIsNoNetworkFault(t *testing.T) {
	for _, witness := range []Broker{
		{MetadataConflicts: []adminwire.MetadataConflict{{NodeID: 2}}},
		{AwaitedApprovals: []adminwire.StartupWait{{NodeID: 2, Approval: "a=b"}}},
	} {
		witness.Absences = map[int32]adminwire.Absence{2: adminwire.AbsenceRefused}
		p := Judge(Facts{Brokers: []Broker{witness, {ID: 2, Down: "fenced"}}})[1]
		if checkShape(t, p); !strings.Contains(p.Remedy, "holds its startup") {
			t.Error(p.Remedy)
		}
	}
}

package rebalance

import "testing"

func TestElectionAwaitsAReplicaThatIsCatchingUp(t *testing.T) {
	for message, want := range map[string]bool{
		"ineligible replica: broker 2 is down or not in sync":                                                                            true,
		"ineligible replica: it has not copied all acknowledged records yet, or stores them much more slowly than the leader; try again": true,
		"ineligible replica: other replicas cannot connect to broker 2":                                                                  false,
	} {
		if got := (Election{Message: message}).AwaitsReplica(); got != want {
			t.Errorf("%q: %t", message, got)
		}
	}
}

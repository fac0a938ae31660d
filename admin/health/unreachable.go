package health

import (
	"fmt"
	"strings"

	"ringlog/internal/adminwire"
)

// unreachableNamedMax bounds the brokers whose reports a summary lists.
const unreachableNamedMax = 10

var unreachableRule = Rule{Kind: "brokers-unreachable", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#a-broker-is-cut-off", cluster: unreachableBrokers, fixes: unreachableFixes,
	remedy: "Unless a broker has just restarted and DNS has its old address, check the firewalls, routes, certificates and peer addresses between them, starting with `ringlog doctor` on their hosts."}

func unreachableBrokers(f *Facts) []string {
	var reports []string
	for _, b := range f.Brokers {
		if len(b.Unreachable) > 0 && b.Down == "" {
			reports = append(reports, fmt.Sprintf("broker %d cannot connect to %v", b.ID, b.Unreachable))
		}
	}
	if more := len(reports) - unreachableNamedMax; more > 0 {
		reports = append(reports[:unreachableNamedMax], fmt.Sprintf("and %d more", more))
	}
	return []string{strings.Join(reports, ", ")}
}

func unreachableFixes(s subject) []fix {
	fixes := []fix{lossless("", manual("restore the connections between the peer ports of these brokers"), wait("the replicas catch up"))}
	if id, found := mostReported(s.Brokers); found {
		fixes = append(fixes, lossy("that takes long, and partitions that it leads stay below min.insync.replicas",
			"records that only this broker has acknowledged with acks=1; partitions whose only complete replica it has are offline until it returns", do(adminwire.ActionStop, id)))
	}
	return fixes
}

// mostReported returns the broker that more brokers cannot connect to than to any other.
func mostReported(brokers []Broker) (id int32, found bool) {
	counts, most := map[int32]int{}, 0
	for _, b := range brokers {
		for _, peer := range b.Unreachable {
			switch counts[peer]++; {
			case counts[peer] > most:
				id, most, found = peer, counts[peer], true
			case counts[peer] == most:
				found = false
			}
		}
	}
	return id, found
}

package sizing

import (
	"strings"
	"testing"
)

func TestSpreadDoesNotMoveTheEstimate(t *testing.T) {
	plan := planOf(t, "replicas=1 groups=0 rate=4M/s headroom=0 utilization=100% record_overhead=0 write_amplification=1 disk_throughput=400MB/s disk_spread=10%")
	expect(t, plan, "recommended=10 max_rate=4.00e6")
}

func TestConsumersDisplaceWrites(t *testing.T) {
	expect(t, planOf(t, "replicas=1 broker_count=1 groups=4 disk_throughput=420MB/s read_interference=10% nic=100Gbps"), "max_rate=300000")
}

func TestRangeFollowsTheBindingResource(t *testing.T) {
	if r := planOf(t, "1gbps disk_spread=20%").Range; r.RateLow != r.RateHigh || r.BrokersLow != r.BrokersHigh {
		t.Errorf("the disk's spread changes a plan that the network binds: %+v", r)
	}
	if r := planOf(t, "cpu_produce=40s cpu_spread=20%").Range; r.BrokersLow != 8 || r.BrokersHigh != 12 {
		t.Errorf("range %+v, want 8 to 12 brokers", r)
	}
}

func TestNextLimit(t *testing.T) {
	for words, want := range map[string]string{"25gbps": "network", "cpu_produce=40s": "disk throughput", "rate=10 groups=9": "network"} {
		plan := planOf(t, words)
		if answer := strings.Join(Plans{plan}.answer(), "\n"); plan.Next.Resource != want || !strings.Contains(answer, "next limit: "+want) {
			t.Errorf("%s: bound by %s, then by %s, want %s\n%s", words, plan.Binding, plan.Next.Resource, want, answer)
		}
	}
}

package sizing

import (
	"strings"
	"testing"
)

func TestCoresDoNotRelieveASerialStage(t *testing.T) {
	for _, cores := range []string{"16", "64"} {
		p := planOf(t, "nic=100Gbps disks=8 cpu_produce=1s cpu_serial=2s cores="+cores)
		expect(t, p, "recommended=12 minimum=10 tiered_brokers=12 max_rate=2.00e6")
		if p.Binding != "serial stage" {
			t.Errorf("bound by %s", p.Binding)
		}
	}
}

// Each broker has 2 busy cores at peak, and 8 at saturation.
func TestPlanSaysWhenItExtrapolates(t *testing.T) {
	for words, want := range map[string]string{
		"":                                     "assumes that throughput grows",
		"measured_cores=1":                     "This plan extrapolates to 2 busy",
		"measured_cores=4":                     "saturation extrapolates to 8 busy",
		"measured_cores=9 measured_replicas=1": "measure with --replication-factor 3",
		"measured_cores=9 groups=2":            "--groups 2",
		"measured_cores=9":                     "",
		"cpu_produce=0s":                       "",
	} {
		got := strings.Join(planOf(t, "nic=100Gbps rate=1M disks=8 broker_count=3 cpu_produce=6s measured_replicas=3 measured_groups=1 "+words).Warnings, "\n")
		if !strings.Contains(got, want) || strings.Contains(got, "extrapolates") != (want != "") {
			t.Errorf("%s: want %q in:\n%s", words, want, got)
		}
	}
}

func TestPlanWarnsIfLaggingGroupsExceedTheDisks(t *testing.T) {
	for disk, want := range map[string]bool{"600MB/s": true, "2GB/s": false} {
		p := planOf(t, "rate=350k record_bytes=1000 peak=1 replicas=1 broker_count=1 groups=3 disks=1 disk_throughput="+disk)
		if got := strings.Join(p.Warnings, "\n"); strings.Contains(got, "may not catch up") != want {
			t.Errorf("%s:\n%s", disk, got)
		}
	}
}

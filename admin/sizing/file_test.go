package sizing

import (
	"strings"
	"testing"
)

func planOfFile(text string) (*Plan, error) {
	assignments, err := parseTOML("fleet.toml", []byte(text))
	if err != nil {
		return nil, err
	}
	plans, err := Evaluate(assignments...)
	if err != nil {
		return nil, err
	}
	return plans[0], nil
}

func TestFileTakesCommonSpellings(t *testing.T) {
	for line, want := range map[string]float64{
		`nic = "40GBE"`: 4e10, `nic = "25gbe"`: 25e9, `nic = "25G"`: 25e9, `nic = "2.5 GBit/s"`: 25e8, `nic = "1,000 Mbps"`: 1e9,
		`memory = "32Gi"`: 32 << 30, `disk_size = "8tb"`: 8e12, `retention = "2 Weeks"`: 14 * 86400, `retention = "2d6h"`: 54 * 3600,
		`rate = "80k msg/s"`: 8e4, `rate = "300,000"`: 3e5, "rate =\u00a0\"5k\"": 5e3, `peak = "2x"`: 2, `peak = 1.125`: 1.125,
		`record_bytes = 512.5`: 512.5, `cores = "1500m"`: 1.5, `ms_per_record = "0.25s"`: 250, `Tiered = "yes"`: 1, `disk_price = "$0.08"`: 0.08,
	} {
		name := strings.ToLower(strings.Fields(line)[0])
		if plan, err := planOfFile(line); err != nil {
			t.Errorf("%s: %v", line, err)
		} else if got := plan.values[name]; got != want {
			t.Errorf("%s: got %g, want %g", line, got, want)
		}
	}
}

func TestFileTakesTheFlagsNames(t *testing.T) {
	plan, err := planOfFile("nodes = 4\nreplication-factor = 2\ndisk-iops = '3,000 IOPS'")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, plan, "brokers=4 replicas=2 disk_iops=3000")
}

func TestAmbiguousInputNamesTheCause(t *testing.T) {
	for line, cause := range map[string]string{
		`rate = "300.000"`: "thousands", `rate = 300.000`: "thousands", `record_bytes = "2.048"`: "thousands", `partitions = "1.000"`: "thousands",
		`nic = "1,25Gbps"`: "decimal comma", `peak = "1,5"`: "decimal comma", `nic = "10GBPS"`: "bits or bytes",
	} {
		if _, err := planOfFile(line); err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "fleet.toml:1") {
			t.Errorf("%s: got %v, want the line and %q", line, err, cause)
		}
	}
}

func TestInvertedCompressionGetsANote(t *testing.T) {
	for words, want := range map[string]bool{"compression=0.2": true, "compression=1": false} {
		if notes := strings.Join(planOf(t, words).Warnings, " "); strings.Contains(notes, "give --compression") != want {
			t.Errorf("%s: %s", words, notes)
		}
	}
}

func TestMeasuredValuesAreNeverAmbiguous(t *testing.T) {
	expect(t, planOf(t, "", Assign("measured", map[string]float64{"rate": 12.345, "record_overhead": 9.125})...), "rate=12.345 record_overhead=9.125")
}

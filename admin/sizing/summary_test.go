package sizing

import (
	"slices"
	"strings"
	"testing"
)

func TestSummaryFitsOneScreen(t *testing.T) {
	crowded := planOf(t, "tiered producers=50 disk_iops=3000 cpu_produce=2s cpu_serial=1s disk_spread=20% broker_count=3 compression=0.5")
	for _, plans := range []Plans{{planOf(t, "")}, {crowded, crowded}, {crowded, crowded, crowded, crowded, crowded, crowded}} {
		lines := plans.Summary()[0].Text
		text := strings.Join(lines, "\n")
		omitsNotes := strings.Count(text, "note:") < len(plans.notes())
		if len(lines) > 24 || strings.Count(text, "bound by") != len(plans) || omitsNotes != strings.Contains(text, "more).") {
			t.Errorf("%d lines:\n%s", len(lines), text)
		}
		for _, line := range lines {
			if len(line) > 80 {
				t.Errorf("too wide: %s", line)
			}
		}
	}
}

func TestSummaryMarksInputs(t *testing.T) {
	text := strings.Join(Plans{planOf(t, "groups=0", Assign("run", map[string]float64{"record_bytes": 100, "groups": 2})...)}.Summary()[0].Text, "\n")
	for _, want := range []string{"measured: record-bytes 100 B\n", "given:    groups 0\n", "assumed:  rate 1,000,000/s,", "unknown:  disk-size, disk-iops, cpu-produce\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

func TestOnlyRealZerosAreShownAsZero(t *testing.T) {
	var zeros []string
	for _, section := range planOf(t, "").Sections {
		for _, f := range section.Figures {
			if f.Text == f.Unit.Format(0) {
				zeros = append(zeros, f.Name)
			}
		}
	}
	if got := strings.Join(zeros, " "); got != "upload_out zone_produce zone_replication zone_consume loss_acks_all cost_zones" {
		t.Errorf("shown as 0: %s", got)
	}
}

// An input is used if another value changes what any resource needs.
func TestSummaryListsEveryInputThatIsUsed(t *testing.T) {
	for _, settings := range []string{"", "nic=1Gbps", "tiered disk_size=8TB", "cpu_produce=2s cpu_consume=1s", "disk_iops=3000",
		"producers=50 partitions=4000 disk_iops=3000 memory=64GiB", "batch_bytes=100kB partitions=3", "disk_iops=3000 disk_write_bytes=4096 record_overhead=20"} {
		p := planOf(t, settings)
		listed := strings.Join(Plans{p}.inputsByBasis(), " ")
		for _, field := range Fields {
			value := p.values[field.Name]
			others := []float64{value / 10, value * 10}
			if field.Unit == Switch {
				others = []float64{1 - value}
			} else if field.Name == "write_amplification" { // a lower bound, which small batches replace
				others = []float64{value * 1.001}
			}
			for _, other := range others {
				changed := p.Inputs.with(field.Name, other).solve()
				isUsed := changed["recommended"] != p.Brokers || !slices.Equal(limits(changed), limits(p.values))
				if isUsed && !strings.Contains(listed, " "+field.Flag()+" ") {
					t.Errorf("%q: %s is missing in %s", settings, field.Flag(), listed)
				}
			}
		}
	}
}

func TestSummarySaysHowMuchLagMemoryCovers(t *testing.T) {
	// Each of the six brokers stores 500 MB/s.
	for settings, want := range map[string]string{"": "25.8 s", "ram=4GiB": "4.29 s", "ram=8GiB memory=1GiB": "14 s", "groups=0": ""} {
		text := strings.Join(Plans{planOf(t, settings)}.Summary()[0].Text, "\n")
		_, rest, _ := strings.Cut(text, "from memory up to a lag of ")
		if got, _, _ := strings.Cut(rest, ","); got != want {
			t.Errorf("%q: got %q, want %q", settings, got, want)
		}
	}
}

package sizing

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"testing"
)

// shapes has every resource as the limit, and every term of the arithmetic.
var shapes = []string{"", "1gbps", "25gbps", "tiered", "tiered peak_uploads=true", "groups=0 nic=1Gbps", "rate=10",
	"compression=3 record_overhead=12 read_interference=10% groups=2 write_amplification=1.3",
	"cpu_produce=40s cpu_replicate=500ms cpu_consume=2s", "cpu_produce=1s cpu_serial=4s",
	"producers=50 partitions=100000 disk_iops=3000 disks=2", "producers=50 partitions=12 batch_bytes=1MB disk_throughput=125MB/s"}

func screenOf(plans ...*Plan) string {
	return strings.Join(strings.Fields(strings.Join(Plans(plans).Summary()[0].Text, " ")), " ")
}

func TestPrintedArithmeticHolds(t *testing.T) {
	toNumbers := strings.NewReplacer(",", "", " x ", "*", "%", "E-2", " s/GB", "E-9", "/s", "", " B", "", " kB", "E3", " MB", "E6", " GB", "E9", " TB", "E12",
		" Gbps", "E9", " d ", "*86400 ", " h ", "*3600 ")
	words := regexp.MustCompile(`[a-z]+`)
	valueOf := func(text string) float64 {
		text = toNumbers.Replace(strings.ReplaceAll(text, " x ", "  x "))
		return evaluate(compile(words.ReplaceAllString(text, "")).expression, nil)
	}
	for _, shape := range shapes {
		for _, question := range []string{"", " broker_count=6"} {
			p := planOf(t, shape+question)
			var results []float64
			for _, line := range p.arithmetic(len(resources)) {
				_, equation, _ := strings.Cut(line, ": ")
				left, right, _ := strings.Cut(equation, " = ")
				if results = append(results, valueOf(right)); math.Abs(valueOf(left)/valueOf(right)-1) > 0.001 {
					t.Errorf("%s: %s, but it is %g", shape+question, line, valueOf(left))
				}
			}
			if zones := p.values["zones"]; p.Capacity == nil && p.Brokers != ceil(max(3, results[1])/zones)*zones {
				t.Errorf("%s: %g brokers do not follow from %g", shape, p.Brokers, results[1])
			}
			if p.Capacity != nil && math.Abs(results[1]/p.Capacity.Rate-1) > 0.001 {
				t.Errorf("%s: %g records/s do not follow from %g", shape, p.Capacity.Rate, results[1])
			}
		}
	}
}

func TestCapacityIsTheHighestRateThatFits(t *testing.T) {
	for _, shape := range shapes {
		c := planOf(t, shape+" broker_count=6").Capacity
		at, above := planOf(t, fmt.Sprintf("%s broker_count=6 rate=%.0f", shape, c.Rate)), planOf(t, fmt.Sprintf("%s broker_count=6 rate=%.0f", shape, c.Rate+2))
		if at.Brokers > 6 || !at.Capacity.Enough || above.Brokers <= 6 || above.Capacity.Enough || above.Binding != c.Binding {
			t.Errorf("%s: %+v, but that rate needs %g brokers and a higher one %g", shape, c, at.Brokers, above.Brokers)
		}
	}
}

func TestGivenBrokersOpenWithTheirCapacity(t *testing.T) {
	const opening = "3 brokers at 1 Gbps can carry 58,750 records/s, bound by network"
	for rate, next := range map[string]string{
		"":         "without margins, network saturates at 117,500 records/s",
		"rate=1M":  "not enough for 1,000,000 records/s, which need 52 brokers",
		"rate=50k": "enough for 50,000 records/s",
	} {
		p := planOf(t, "broker_count=3 nic=1Gbps "+rate)
		if text := screenOf(p); !strings.HasPrefix(text, opening+" each storing 35.532 TB at that rate "+next) || (Plans{p}).Report(false).Sections[0].Text[0] != opening {
			t.Errorf("%s: %s", rate, text)
		}
	}
	p := planOf(t, "broker_count=3 nic=1Gbps")
	p.Vary()
	if table := fmt.Sprint(p.sensitivityReport()); !strings.Contains(table, "100 Mbps: 5,875/s") || strings.Contains(table, "[rate ") {
		t.Errorf("the sensitivity is not that of the capacity: %s", table)
	}
}

func TestNotesFollowFromTheResult(t *testing.T) {
	for _, c := range []struct{ note, with, without string }{
		{"several clusters", "1gbps", "rate=1M record_bytes=100"},
		{"several clusters", "rate=40k record_bytes=1MB", "1gbps broker_count=3"},
		{"With --tiered", "", "tiered=true local_retention=5d"},
		{"With --tiered", "", "retention=12h disks=8 nic=100Gbps rate=5M"},
		{"must copy", "", "replicas=1"},
		{"database table", "rate=100", "rate=1000 record_bytes=1MB"},
		{"database table", "rate=100", "rate=40k"},
		{"assumes large batches", "", "record_bytes=1MB"},
		{"and --partitions", "", "partitions=12"},
		{"give --measured", "", "cpu_produce=1s"},
		{"below the minimum", "broker_count=3 rate=1M", "broker_count=3"},
		{"1,200 partitions, not 12, for consumers", "partitions=12", "partitions=12 groups=0"},
		{"holds at most 100,000", "partitions=300000", "partitions=30000"},
		{"evenly over 3 zones", "zones=3 broker_count=4", "zones=3"},
	} {
		for words, want := range map[string]bool{c.with: true, c.without: false} {
			if notes := strings.Join(planOf(t, words).Warnings, "\n"); strings.Contains(notes, c.note) != want {
				t.Errorf("%q: want %q: %t\n%s", words, c.note, want, notes)
			}
		}
	}
}

func TestHeadlineSaysWhatEachBrokerStores(t *testing.T) {
	for inputs, want := range map[string]string{
		"rate=50k retention=7d":               "3 brokers at 10 Gbps, each storing 30.24 TB,",
		"rate=50k retention=1d":               "3 brokers at 10 Gbps, each storing 4.32 TB,",
		"rate=50k retention=7d disk_size=4TB": "38 brokers at 10 Gbps, each storing 2.3874 TB,",
	} {
		if got := (Plans{planOf(t, inputs)}).Summary()[0].Text[0]; !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", inputs, got)
		}
	}
}

package sizing

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// planOf evaluates words that are preset names or name=value.
func planOf(t *testing.T, words string, assignments ...Assignment) *Plan {
	t.Helper()
	for word := range strings.FieldsSeq(words) {
		if preset, err := Preset(word); err == nil {
			assignments = append(assignments, preset...)
			continue
		}
		name, text, _ := strings.Cut(word, "=")
		assignments = append(assignments, Assignment{Name: name, Text: text, Source: "test"})
	}
	plans, err := Evaluate(assignments...)
	if err != nil {
		t.Fatal(err)
	}
	return plans[0]
}

// expect compares name=value to the precision that the value is written with.
func expect(t *testing.T, p *Plan, figures string) {
	t.Helper()
	for figure := range strings.FieldsSeq(figures) {
		name, text, _ := strings.Cut(figure, "=")
		want, _ := strconv.ParseFloat(text, 64)
		mantissa, exponent, _ := strings.Cut(text, "e")
		_, decimals, _ := strings.Cut(mantissa, ".")
		power, _ := strconv.Atoi(exponent)
		if got, ok := p.values[name]; !ok || got != want && !(math.Abs(got-want) <= 0.50001*math.Pow10(power-len(decimals))) {
			t.Errorf("%s = %v, want %s", name, got, text)
		}
	}
}

func TestGoldenFigures(t *testing.T) {
	for _, c := range []struct{ inputs, binding, figures string }{
		{"", "disk throughput", "table_rate=3052 table_disks=328 log_rate=976563 log_disks=1.02 log_gain=320"},
		{"1gbps", "network", `ingest=1.000e9 per_day=86.4e12 retained=604.8e12 stored=1814.4e12 link_load=8.000e9
			replication=2.000e9 consume_out=3.000e9 link_usable=75.0e6 minimum=107 brokers=128 link_use=0.500 disk_use=0.0234
			broker_stored=14.175e12 broker_in=23.4e6 cache_window=4267 refill_speed=62.5e6 refill_time=226800
			consumers=12000 partition_count=16384 partition_rate=61 replica_count=49152 broker_replicas=384
			broker_leaders=128 broker_files=1152 partition_cap=31250 consumer_rate=100 cap_ratio=313
			duplicates_day=5000000 duplicate_rate=57.9 duplicate_share=0.0000579
			loss_acks_0=33554 buffer_time=33.6 broker_rate=7813 loss_acks_1=78 loss_acks_all=0 latency_acks_1=500e-6
			latency_acks_all=1000e-6 loss_unclean=1.83e3 loss_unclean_broker=234e3
			drain_time=150 poll_ceiling=30000 eager_ratio=12001 poll_fetches=240000 idle_fetches=48000 poll_ratio=5.0 poll_delay=0.050
			managed_day=3456 managed_year=1261440 cost_total=1121280 managed_ratio=1.13
			dedup_window=60 dedup_keys=60.0e6 dedup_bytes=960e6 dedup_day=1.38e12 dedup_retention=9.7e12`},
		{"1gbps rate=999424", "network", "partition_rate=61.000 loss_unclean=1830 loss_unclean_broker=234240"},
		{"1gbps nic=10Gbps", "network", "minimum=11"},
		{"1gbps full_duplex=true", "network", "link_load=5.000e9 minimum=67 brokers=80"},
		{"1gbps commit_interval=100ms", "network", "duplicate_rate=1.2 commit_rate=120000 commit_spread=2400"},
		{"1gbps headroom=5%", "network", "drain_time=600"},
		{"1gbps headroom=0", "network", "drain_time=Inf"},
		{"25gbps", "storage", `produce_in=3.000e9 produce_bits=24.0e9 replication=6.000e9 disk_writes=9.000e9 consume_out=12.0e9
			egress=18.0e9 ingress=9.000e9 disk_usable=43e12 brokers=42 per_zone=14 broker_in=214e6 broker_out=429e6
			replica_count=72000 broker_replicas=1.7e3 broker_leaders=57e1 offsets=96000 offset_rate=19200 record_acks=12.0e6
			cache_window=47e1 refill_time=86400 zone_replication=6.000e9`},
		{"25gbps replicas=5 follower_reads=true", "storage", "stored=3.0e15 replication=12.0e9 zone_consume=0"},
		{"tiered", "network", `stored=130e12 tiered_remote=604.8e12 minimum=15 brokers=18 tiered_brokers=18
			broker_stored=7.2e12 broker_in=500e6 refill_time=14400 cache_window=200`},
		{"rate=300k ms_per_record=0.4 headroom=0 hot_key_share=30%", "replication factor", "partitions_min=120 hot_backlog=87500"},
		{"rate=10 replicas=1 zones=3", "zone count", "brokers=3 replica_lag_max=10"},
		{"cpu_produce=40s", "CPU", "brokers=10"},
		{"write_amplification=2", "disk throughput", "brokers=12"},
	} {
		t.Run(c.inputs, func(t *testing.T) {
			plan := planOf(t, c.inputs)
			expect(t, plan, c.figures)
			if plan.Binding != c.binding {
				t.Errorf("bound by %s, want %s", plan.Binding, c.binding)
			}
		})
	}
}

func TestMoreLoadNeverNeedsFewerBrokers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 400 {
		in := defaults()
		for _, f := range Fields {
			if f.Name != "broker_count" && random.IntN(3) == 0 {
				in = in.with(f.Name, []float64{f.min, f.max, min(f.max, math.Ceil(f.min+random.ExpFloat64()*9))}[random.IntN(3)])
			}
		}
		plan, err := in.plan()
		if err == nil {
			_, err = json.Marshal(plan) // rejects NaN
		}
		if err != nil {
			t.Fatal(err, in)
		}
		if plan.values["batch"] > 0 {
			continue // more load makes larger batches, which are cheaper to write
		}
		for name := range strings.FieldsSeq("rate record_bytes peak replicas groups retention local_retention headroom write_amplification") {
			if more := in.with(name, in[name].Value*(1+random.Float64())).solve()["recommended"]; more < plan.Brokers {
				t.Fatalf("more %s: %g brokers instead of %g for %v", name, more, plan.Brokers, in)
			}
		}
	}
}

func TestEquivalentUnitsGiveEqualPlans(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 2))
	for range 50 {
		n := 1 + random.IntN(999)
		a := planOf(t, fmt.Sprintf("nic=%dGbps retention=%[1]dd rate=%[1]dk/s record_bytes=%[1]dKiB disk_size=%[1]dTB headroom=25%%", n))
		b := planOf(t, fmt.Sprintf("nic=%dMB/s retention=%dh rate=%d,000 record_bytes=%d disk_size=%[3]d000GB headroom=0.25", n*125, n*24, n, n*1024))
		for name, value := range a.values {
			if value != b.values[name] {
				t.Fatalf("n=%d: %s is %g and %g", n, name, value, b.values[name])
			}
		}
	}
}

func TestInvalidInputNamesTheField(t *testing.T) {
	for word := range strings.FieldsSeq(`rate=0 rate=-1 rate=NaN rate=1e999 rate=1,5 rate=5MB/s nic=10 nic=10GB nic=1Gbps, memory=8Gb
		retention=7 replicas=2.5 headroom=20 utilization=0 tiered=maybe broker-count=2 replcas=3 producers=8 disk-iops=-1
		headroom=5 disk-throughput=500mb/s disk-size=8 memory=64`) {
		name, text, _ := strings.Cut(word, "=")
		if _, err := Evaluate(Assignment{Name: name, Text: text, Source: "test"}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", word, err)
		}
	}
	for _, second := range []string{"retention = 7d", "rate = 2", "peak = [1,000]"} {
		if _, err := parseTOML("f", []byte("rate = 1\n"+second)); err == nil || !strings.HasPrefix(err.Error(), "f:2:") {
			t.Errorf("%s: %v", second, err)
		}
	}
}

func TestSensitivity(t *testing.T) {
	plan := planOf(t, "25gbps")
	plan.Vary()
	got := map[string]Sensitivity{}
	for _, s := range plan.Sensitivity {
		got[s.Input] = s
	}
	if got["rate"].Changes != "count" || got["rate"].Higher.Brokers != 420 || got["nic"].Lower.Binding != "network" || got["memory"].Changes != "nothing" {
		t.Errorf("%+v", got)
	}
}

func TestShardsFollowCoresAndIngest(t *testing.T) {
	for words, want := range map[string]float64{"cores=8 rate=1000": 2, "cores=4 rate=2500000 record_bytes=1000 compression=1 peak=1 replicas=1 broker_count=1": 3} {
		p := planOf(t, words)
		warned := strings.Contains(strings.Join(p.Warnings, " "), "set shards=3")
		if p.values["shards"] != want || warned != (want == 3) {
			t.Errorf("%s: %g shards, warned %v", words, p.values["shards"], warned)
		}
	}
}

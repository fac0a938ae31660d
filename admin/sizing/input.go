package sizing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ringlog/internal/base/units"
	"ringlog/meta"
)

// Field describes one input. Name is its TOML key and its name in formulas.
type Field struct {
	Name     string
	Unit     Unit
	Default  string
	min, max float64
	Help     string
}

// Flag returns the field's name on the command line.
func (f Field) Flag() string { return strings.ReplaceAll(f.Name, "_", "-") }

// parse also accepts the units that only one field has: "10ms" per record, "3000 IOPS", and "500m" cores as in Kubernetes.
func (f Field) parse(text string) (float64, error) {
	if seconds, err := units.Seconds(text); err == nil && f.Name == "ms_per_record" {
		return seconds * 1000, nil
	}
	if thousandths, ok := strings.CutSuffix(text, "m"); ok && f.Name == "cores" {
		value, err := Count.Parse(thousandths)
		return value / 1000, err
	}
	if f.Name == "disk_iops" {
		text = strings.TrimSuffix(strings.TrimSuffix(text, "IOPS"), "iops")
	}
	return f.Unit.Parse(text)
}

// Bounds that keep every figure finite.
const (
	tiny = 1e-6
	huge = 1e18
)

// Fields lists every input of the model.
var Fields = []Field{
	{"rate", PerSecond, "1M/s", tiny, 1e12, "average records per second"},
	{"record_bytes", Bytes, "1000", 1, 1 << 31, "average record size before compression"},
	{"peak", Number, "1", 1, 1e4, "peak rate divided by average rate"},
	{"compression", Number, "1", 0.1, 1e4, "uncompressed size divided by compressed size"},
	{"replicas", Count, "3", 1, 100, "replication factor"},
	{"groups", Number, "1", 0, 1e6, "consumer groups that read every record"},
	{"retention", Seconds, "7d", 1e-3, 1e11, "how long records are kept"},
	{"partitions", Count, "0", 0, 1e9, "partitions in the cluster; 0 derives them"},
	{"producers", Count, "0", 0, 1e9, "producers that spread keyed records over all partitions; 0 assumes full batches"},
	{"linger", Seconds, "5ms", 0, 1e4, "linger.ms of the keyed producers"},
	{"batch_bytes", Bytes, "0", 0, 1 << 31, "the producers' batch.size; 0 is 16KiB with --producers or --disk-iops, and otherwise large"},
	{"in_flight_bytes", Bytes, "0", 0, huge, "unacknowledged bytes of all producers in overload; 0 is five batches per keyed producer and partition"},
	{"tiered", Switch, "false", 0, 1, "keep only the local retention on the brokers"},
	{"local_retention", Seconds, "12h", 1e-3, 1e11, "local retention with tiered storage"},
	{"peak_uploads", Switch, "true", 0, 1, "uploads to object storage continue at the average rate during the peak"},
	{"zones", Count, "1", 1, 100, "availability zones"},
	{"follower_reads", Switch, "false", 0, 1, "consumers read from a replica in their zone"},

	{"nic", BitRate, "10Gbps", 1e3, 1e15, "link speed of a broker; a comma-separated list compares speeds"},
	{"full_duplex", Switch, "true", 0, 1, "each direction has the full link speed; false adds both against one budget"},
	{"nic_efficiency", Fraction, "94%", 0.01, 1, "TCP payload as a share of the link speed"},
	{"disks", Count, "1", 1, 1e4, "disks per broker"},
	{"disk_size", Bytes, "0", 0, huge, "capacity of a disk; 0 reports the capacity needed"},
	{"disk_throughput", ByteRate, "1GB/s", 1e3, huge, "sequential write throughput of a disk"},
	{"disk_iops", PerSecond, "0", 0, 1e12, "write operations per second of a disk; 0 is unknown"},
	{"disk_latency", Seconds, "1ms", 0, 1e3, "time of a write with its fsync"},
	{"memory", Bytes, "4GiB", 1e6, huge, "memory setting of a broker"},
	{"cache_share", Fraction, "50%", 0.01, 1, "share of memory that holds recent records"},
	{"ram", Bytes, "16GiB", 0, huge, "RAM of a broker, or its container's limit; most of what memory leaves caches older records"},
	{"cores", Number, "8", 0.01, 1e5, "CPU cores per broker"},
	{"broker_count", Count, "0", 0, 1e6, "show what this many brokers can carry; 0 derives the count"},
	{"utilization", Fraction, "60%", 0.01, 1, "highest planned use of link, disk throughput and CPU"},
	{"disk_fill", Fraction, "60%", 0.01, 1, "highest planned use of disk capacity"},
	{"headroom", Fraction, "20%", 0, 5, "spare broker and consumer throughput"},
	{"refill_rate", ByteRate, "0", 0, huge, "throttle for refilling a broker; 0 uses spare link and disk throughput"},

	{"record_overhead", Bytes, "0", 0, 1e9, "record and batch framing per record"},
	{"write_amplification", Number, "1", 1, 1e4, "disk bytes written per log byte; about 2 through the journal"},
	{"disk_write_bytes", Bytes, "0", 0, 1e12, "average size of a disk write; 0 derives it from the batches"},
	{"read_interference", Fraction, "0", 0, 1, "disk write throughput lost per byte that consumers read"},
	{"cpu_produce", Seconds, "0", 0, 1e6, "broker CPU time per GB produced"},
	{"cpu_replicate", Seconds, "0", 0, 1e6, "broker CPU time per GB copied to a follower"},
	{"cpu_consume", Seconds, "0", 0, 1e6, "broker CPU time per GB consumed"},
	{"cpu_serial", Seconds, "0", 0, 1e6, "CPU time of the largest serial stage per GB that a broker stores"},
	{"measured_writes", ByteRate, "0", 0, huge, "fastest disk writes in any measured run; 0 is not measured"},
	{"measured_cores", Number, "0", 0, 1e5, "most cores that a broker kept busy in perf scale; 0 is not measured"},
	{"measured_replicas", Count, "0", 0, 100, "replication factor in perf scale"},
	{"measured_groups", Number, "0", 0, 1e6, "consumer groups in perf scale"},
	{"disk_spread", Fraction, "0", 0, SpreadMax, "uncertainty of the disk throughput, in both directions"},
	{"cpu_spread", Fraction, "0", 0, SpreadMax, "uncertainty of the CPU costs, in both directions"},

	{"ms_per_record", Number, "1", tiny, 1e9, "milliseconds a consumer spends on a record"},
	{"stall", Seconds, "30s", 0, 1e11, "consumer outage to recover from"},
	{"commit_interval", Seconds, "5s", tiny, 1e11, "time between offset commits"},
	{"crashes_per_day", Number, "1", 0, 1e6, "unclean restarts of each consumer per day"},
	{"offsets_partitions", Count, "50", 1, 1e6, "partitions of __consumer_offsets"},
	{"max_poll_interval", Seconds, "5m", tiny, 1e11, "the consumers' max.poll.interval.ms"},
	{"fetch_wait", Seconds, "500ms", tiny, 1e11, "the consumers' fetch.max.wait.ms"},
	{"poll_interval", Seconds, "100ms", tiny, 1e11, "polling interval to compare with long polling"},
	{"session_timeout", Seconds, "45s", 0, 1e11, "time to detect a dead consumer"},
	{"rebalance_time", Seconds, "15s", 0, 1e11, "time to rebalance and resume"},
	{"dedup_key_bytes", Bytes, "16", 1, 1e6, "size of a deduplication key"},
	{"producer_buffer", Bytes, "32MiB", 1, huge, "the producers' buffer.memory"},
	{"producer_rate", PerSecond, "1000/s", tiny, 1e12, "records per second of one producer"},
	{"round_trip", Seconds, "0.5ms", 0, 1e3, "network round-trip time"},
	{"follower_lag", Seconds, "10ms", 0, 1e11, "usual replication delay"},
	{"replica_lag_max", Seconds, "10s", 0, 1e11, "replica.lag.time.max.ms"},
	{"hot_key_share", Fraction, "0", 0, 1, "share of records with the most frequent key"},

	{"broker_price", Dollars, "1", 0, 1e9, "price of a broker per hour"},
	{"disk_price", Dollars, "0", 0, 1e9, "price of local disk per GB and month, if not in the broker's"},
	{"object_price", Dollars, "0.023", 0, 1e9, "price of object storage per GB and month"},
	{"cross_zone_price", Dollars, "0.02", 0, 1e9, "price per GB between zones"},
	{"managed_price", Dollars, "0.40", 0, 1e9, "price of a managed queue per million requests"},
	{"managed_batch", Count, "10", 1, 1e9, "records per request to a managed queue"},
	{"random_throughput", ByteRate, "100MB/s", 1e3, huge, "random write throughput of a disk"},
	{"table_write_bytes", Bytes, "32KiB", 1, huge, "pages a database queue writes per record"},
	{"record_header", Bytes, "24", 0, 1e6, "log header per record, for the comparison with a database queue"},
}

// Input is the value of a field and where it came from.
type Input struct {
	Value  float64 `json:"value"`
	Unit   Unit    `json:"unit"`
	Source string  `json:"source"`
	Origin
}

// Inputs holds a valid value for every field, by name.
type Inputs map[string]Input

const defaultSource = "default"

func defaults() Inputs {
	in := Inputs{}
	for _, field := range Fields {
		if err := in.set(Assignment{field.Name, field.Default, defaultSource, Origin{Basis: Assumed}, nil}); err != nil {
			panic(err)
		}
	}
	return in
}

func (in Inputs) field(name string) (Field, error) {
	name = strings.ReplaceAll(name, "-", "_")
	if i := slices.IndexFunc(Fields, func(f Field) bool { return f.Name == name }); i >= 0 {
		return Fields[i], nil
	}
	if similar, ok := meta.Nearest(name, slices.Sorted(maps.Keys(in))); ok {
		return Field{}, fmt.Errorf("unknown input %q; did you mean %s?", name, similar)
	}
	return Field{}, fmt.Errorf("unknown input %q", name)
}

// set sets a field from text with a unit. The error names the field.
func (in Inputs) set(a Assignment) error {
	name := a.Name
	field, err := in.field(name)
	if err != nil {
		return err
	}
	value, err := field.parse(a.Text)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	switch {
	case value > field.max:
		return fmt.Errorf("%s: must be at most %s", name, field.Unit.Format(field.max))
	case value < field.min:
		return fmt.Errorf("%s: must be at least %s", name, field.Unit.Format(field.min))
	case field.Name == "disk_size" && value > 0 && value < 1e6:
		return fmt.Errorf("%s: must be 0 or at least 1 MB; give a unit, as in 8TB", name)
	case value > 0 && value < 1/huge:
		return fmt.Errorf("%s: %g is too close to zero", name, value)
	}
	a.Basis = cmp.Or(a.Basis, Given)
	in[field.Name] = Input{value, field.Unit, a.Source, a.Origin}
	return nil
}

// Assign converts measured values in their fields' base units to assignments.
func Assign(source string, values map[string]float64) []Assignment {
	return Origin{Basis: Measured}.Assign(source, values)
}

// Assign converts values of this origin, in their fields' base units, to assignments.
func (o Origin) Assign(source string, values map[string]float64) (assignments []Assignment) {
	suffixes := map[Unit]string{ByteRate: "B/s", BitRate: "bps", Seconds: "s"}
	for _, field := range Fields {
		if value, ok := values[field.Name]; ok {
			assignments = append(assignments, Assignment{field.Name, strconv.FormatFloat(value, 'e', -1, 64) + suffixes[field.Unit], source, o, nil})
		}
	}
	return assignments
}

// with returns a copy with one value replaced.
func (in Inputs) with(name string, value float64) Inputs {
	changed := maps.Clone(in)
	changed[name] = Input{value, in[name].Unit, in[name].Source, in[name].Origin}
	return changed
}

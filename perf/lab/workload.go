// Package lab runs benchmark workloads through interchangeable client drivers and
// summarises, compares and plots the results. It backs ringlog perf run and tools/peers.
//
// This package is implementation, and can change in any release.
package lab

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ringlog/internal/base/units"
	"ringlog/perf"
	"ringlog/record"
)

// Workload describes the traffic of a run. docs/operating/performance.md documents each key.
type Workload struct {
	Name        string   `toml:"name" json:"name"`
	Description string   `toml:"description" json:"description,omitempty"`
	Protocol    string   `toml:"protocol" json:"protocol"`
	WarmUp      Duration `toml:"warm_up" json:"warm_up"`
	Duration    Duration `toml:"duration" json:"duration"`

	Topics         int             `toml:"topics" json:"topics,omitempty"`
	Partitions     int             `toml:"partitions" json:"partitions"`
	Replicas       int             `toml:"replicas" json:"replicas"`
	Durability     perf.Durability `toml:"durability" json:"durability"`
	RetentionBytes int64           `toml:"retention_bytes" json:"retention_bytes"`
	TopicConfig    []string        `toml:"topic_config" json:"topic_config,omitempty"`

	Producers   int       `toml:"producers" json:"producers"`
	Rate        float64   `toml:"rate" json:"rate"`
	Rates       []float64 `toml:"rates" json:"rates,omitempty"`
	Acks        Acks      `toml:"acks" json:"acks"`
	Depth       int       `toml:"depth" json:"depth"`
	BatchBytes  int       `toml:"batch_bytes" json:"batch_bytes"`
	Linger      Duration  `toml:"linger" json:"linger"`
	Compression string    `toml:"compression" json:"compression"`

	RecordBytes     int     `toml:"record_bytes" json:"record_bytes"`
	RecordBytesMax  int     `toml:"record_bytes_max" json:"record_bytes_max"`
	Compressibility float64 `toml:"compressibility" json:"compressibility"`
	Keys            int     `toml:"keys" json:"keys"`
	KeySkew         float64 `toml:"key_skew" json:"key_skew"`
	PayloadFile     string  `toml:"payload_file" json:"payload_file,omitempty"`
	PayloadWhole    bool    `toml:"payload_whole" json:"payload_whole,omitempty"`

	Groups       int      `toml:"groups" json:"groups"`
	Consumers    int      `toml:"consumers" json:"consumers"`
	Scanners     int      `toml:"scanners" json:"scanners"`
	PrefillBytes int64    `toml:"prefill_bytes" json:"prefill_bytes"`
	BacklogBytes int64    `toml:"backlog_bytes" json:"backlog_bytes,omitempty"`
	ConsumerCost Duration `toml:"consumer_cost" json:"consumer_cost,omitzero"`

	// Caveats name the keys of an imported file that a run does not honor.
	Caveats []string `toml:"-" json:"caveats,omitempty"`
}

// publishedDuration is the default length of a run, and the shortest that is fit to publish.
const publishedDuration = 30 * time.Second

const depthMax = 1 << 16

func defaultWorkload(name string) Workload {
	return Workload{
		Name: name, WarmUp: Duration{5 * time.Second}, Duration: Duration{publishedDuration},
		Topics: 1, Partitions: 4, Replicas: 1, Durability: perf.Durable, RetentionBytes: 4 << 30,
		Producers: 4, Acks: Acks{-1}, Depth: 5, BatchBytes: 64 << 10, Compression: "none",
		RecordBytes: 1000, Compressibility: 0.5, Consumers: 1,
	}
}

// Duration is written with a unit, as in "30s".
type Duration struct{ time.Duration }

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) (err error) {
	d.Duration, err = units.Duration(string(text))
	return err
}

// Acks is the producer setting; Code is its value in the Kafka protocol.
type Acks struct{ Code int16 }

var ackNames = []string{"all", "none", "leader", "-1", "0", "1"}

// MarshalText implements encoding.TextMarshaler.
func (a Acks) MarshalText() ([]byte, error) { return []byte(ackNames[a.Code+1]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Acks) UnmarshalText(text []byte) error {
	index := slices.Index(ackNames, string(text))
	if index < 0 {
		return fmt.Errorf("%q is not all, leader (1) or none (0)", text)
	}
	a.Code = int16(index%3 - 1)
	return nil
}

// Steps returns one workload per offered rate.
func (w Workload) Steps() []Workload {
	if len(w.Rates) == 0 {
		return []Workload{w}
	}
	var steps []Workload
	for _, rate := range w.Rates {
		w.Rate, w.Rates = rate, nil
		steps = append(steps, w)
	}
	return steps
}

// optionalKey is a key that only some drivers honor.
type optionalKey struct {
	name      string
	used      bool
	protocols []string
}

// unsupportedKeys returns the keys that w uses and the protocol's driver cannot honor.
func (w Workload) unsupportedKeys(protocol string) (names []string) {
	libraries := []string{"kafka", "native"} // raw resends one batch and decodes no records
	for _, key := range []optionalKey{
		{"keys", w.Keys > 0, libraries},
		{"record_bytes_max", w.RecordBytesMax > w.RecordBytes && w.PayloadFile == "", libraries},
		{"payload_file", w.PayloadFile != "", libraries},
		{"consumer_cost", w.ConsumerCost.Duration > 0, libraries},
		{"linger", w.Linger.Duration > 0, libraries},
		{"topics", w.Topics > 1, []string{"kafka"}},
		{"backlog_bytes", w.BacklogBytes > 0, []string{"kafka", "raw"}},
	} {
		if key.used && !slices.Contains(key.protocols, protocol) {
			names = append(names, key.name)
		}
	}
	return names
}

// topicCount is Topics, which the reports of older releases lack.
func (w Workload) topicCount() int { return max(1, w.Topics) }

// TotalPartitions counts the partitions of all topics.
func (w Workload) TotalPartitions() int { return w.topicCount() * w.Partitions }

// traits describes the optional keys in use, each followed by a comma, for the Caption.
func (w Workload) traits() (text string) {
	add := func(used bool, trait string) {
		if used {
			text += trait + ", "
		}
	}
	add(w.Topics > 1, fmt.Sprint("topics ", w.Topics))
	add(w.Keys > 0, fmt.Sprint("keys ", w.Keys))
	add(w.Linger.Duration > 0, fmt.Sprint("linger ", w.Linger))
	add(w.PayloadFile != "", "payload "+filepath.Base(w.PayloadFile))
	add(w.BacklogBytes > 0, fmt.Sprint("backlog ", w.BacklogBytes, " B"))
	add(w.ConsumerCost.Duration > 0, fmt.Sprint("consumers ", w.Consumers, " at ", w.ConsumerCost, " per record"))
	return text
}

// PartitionRetention returns the bytes each partition retains, or -1 for all of them.
func (w Workload) PartitionRetention() int64 {
	if w.RetentionBytes == 0 || w.Scanners > 0 || w.BacklogBytes > 0 {
		return -1
	}
	return max(1, w.RetentionBytes/int64(max(1, w.TotalPartitions()))) // a report may lack the partitions
}

// rule is one constraint on a key.
type rule struct {
	key     string
	ok      bool
	message string
}

func between[T int | int64 | float64 | time.Duration](key string, value, low, high T) rule {
	return rule{key, low <= value && value <= high, fmt.Sprintf("%v is not between %v and %v", value, low, high)}
}

func (w Workload) rules() []rule {
	const week, recordMax = 7 * 24 * time.Hour, 64 << 20
	_, knownCodec := record.ParseCodec(w.Compression)
	badRate := func(rate float64) bool { return !(rate == 0 || 1 <= rate && rate <= 1e9) }
	unsupported := w.unsupportedKeys(w.Protocol)
	return []rule{
		{"name", w.Name != "", "must not be empty"},
		{"protocol", drivers[w.Protocol] != nil, "must be one of " + strings.Join(Protocols(), ", ")},
		{"protocol", drivers[w.Protocol] == nil || unsupported == nil, w.Protocol + " does not support " + strings.Join(unsupported, ", ") + "; use kafka"},
		between("warm_up", w.WarmUp.Duration, 0, week),
		between("duration", w.Duration.Duration, 10*time.Millisecond, week),
		between("partitions", w.Partitions, 1, 1_000_000),
		between("topics", w.Topics, 1, 1_000_000),
		{"topics", w.Topics <= 1 || w.TotalPartitions() <= 1_000_000, "must not have more than 1000000 partitions in total"},
		between("replicas", w.Replicas, 1, 1000),
		{"durability", w.Durability == perf.Durable || w.Durability == perf.Written, "must be durable or written"},
		{"retention_bytes", w.RetentionBytes >= 0, "must not be negative"},
		{"topic_config", !slices.ContainsFunc(w.TopicConfig, func(s string) bool { return strings.Index(s, "=") < 1 }), `entries must be "name=value"`},
		between("producers", w.Producers, 0, 50_000),
		{"producers", w.Producers != 0 || w.Scanners > 0 && w.Groups == 0, "0 requires scanners and no groups"},
		{"rate", !badRate(w.Rate), "must be 0 (unlimited) or between 1 and 1e9 records per second"},
		{"rates", !slices.ContainsFunc(w.Rates, badRate), "each must be 0 (unlimited) or between 1 and 1e9 records per second"},
		{"rates", w.Rate == 0 || len(w.Rates) == 0, "cannot be combined with rate"},
		between("depth", w.Depth, 1, depthMax),
		between("batch_bytes", w.BatchBytes, 1, recordMax),
		between("linger", w.Linger.Duration, 0, time.Minute),
		{"compression", knownCodec, "must be none, gzip, snappy, lz4 or zstd"},
		between("record_bytes", w.RecordBytes, 1, recordMax),
		{"record_bytes_max", w.RecordBytesMax == 0 || w.RecordBytes <= w.RecordBytesMax && w.RecordBytesMax <= recordMax, "must be between record_bytes and 64 MiB"},
		between("compressibility", w.Compressibility, 0, 1),
		between("keys", w.Keys, 0, 1<<31-1),
		between("key_skew", w.KeySkew, 0, 10),
		{"key_skew", w.KeySkew == 0 || w.Keys > 0, "requires keys"},
		between("groups", w.Groups, 0, 10_000),
		between("consumers", w.Consumers, 1, 10_000),
		between("scanners", w.Scanners, 0, 10_000),
		{"scanners", w.Scanners <= 0 || w.PrefillBytes > 0, "requires prefill_bytes"},
		between("prefill_bytes", w.PrefillBytes, 0, 1<<50),
		between("backlog_bytes", w.BacklogBytes, 0, 1<<50),
		{"backlog_bytes", w.BacklogBytes <= 0 || w.Groups > 0, "requires groups"},
		{"backlog_bytes", w.BacklogBytes <= 0 || w.PrefillBytes == 0, "cannot be combined with prefill_bytes"},
		between("consumer_cost", w.ConsumerCost.Duration, 0, 10*time.Second),
		{"consumer_cost", w.ConsumerCost.Duration <= 0 || w.Groups > 0, "requires groups"},
	}
}

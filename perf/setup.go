package perf

// The options of a run are a request. An existing topic, the rate or the protocol can overrule them, so a
// report also states what applied, and has a note wherever a figure could be misread.

import (
	"fmt"
	"time"
)

// Setup is what a run used, which can differ from its parameters. A field is zero if it is unknown or does not apply.
type Setup struct {
	// Driver is raw (pre-encoded Kafka requests), native or bare.
	Driver string `json:"driver"`
	// Durability is that of the topic. Acks is all, leader or none.
	Durability Durability `json:"durability,omitempty"`
	Acks       string     `json:"acks,omitempty"`
	// Codec is "mixed" if a consumer read several.
	Codec        string `json:"codec,omitempty"`
	Partitions   int    `json:"partitions,omitempty"`
	Replicas     int    `json:"replication_factor,omitempty"`
	Connections  int    `json:"connections,omitempty"`
	BatchRecords int    `json:"batch_records,omitempty"`
	// InMemory means tmpfs or ramfs, which voids Durability. MissingReplicas is the most that were out of a partition's ISR.
	// Both are set together with the report's Conditions.
	InMemory        bool `json:"in_memory,omitempty"`
	MissingReplicas int  `json:"missing_replicas,omitempty"`
}

const (
	rawDriver    = "raw"
	nativeDriver = "native"
	bareDriver   = "bare"
)

// setup describes a valid load.
func (l *Load) setup(driver string) Setup {
	return Setup{Driver: driver, Durability: l.Durability, Acks: [...]string{"all", "none", "leader"}[l.Acks+1], Codec: l.Codec}
}

func (s *Setup) addTargets(targets []target) {
	for _, t := range targets {
		s.Partitions, s.Replicas = s.Partitions+len(t.partitions), t.replicas
	}
}

// mergeCodecs combines two values of Setup.Codec.
func mergeCodecs(a, b string) string {
	if a == "" || b == "" || a == b {
		return max(a, b)
	}
	return "mixed"
}

func (r *Report) noteIf(applies bool, note string) {
	if applies {
		r.Notes = append(r.Notes, note)
	}
}

// finishProducing extends the period to the part of the schedule that has passed, and adds the notes of a load.
func (r *Report) finishProducing(load *Load, scheduled time.Duration) {
	if scheduled.Seconds() > r.Seconds {
		r.setRates(scheduled)
	}
	r.noteIf(load.Acks == 0, "acks none: the figures count what was sent, which the server may not have stored")
	r.noteIf(r.Records < load.Count, fmt.Sprintf("the run ended after %d of %d records; --duration also limits a run with --count", r.Records, load.Count))
}

// noteWrapping says so if a run that asked for unwritten blocks also measured written ones.
func (r *Report) noteWrapping(history History, fileBytes int64) {
	r.noteIf(history == Prepared && r.Bytes > fileBytes,
		fmt.Sprintf("only the first %d bytes went to prepared blocks, and the rest overwrote them; raise --file-bytes", fileBytes))
}

// finishConsuming sets the rates. Unless the duration ended the run, the period ends with the last record,
// because a connection whose partitions are drained still waits for its fetch.
func (r *Report) finishConsuming(o *ConsumeOptions, lastRecord, elapsed time.Duration) {
	endedByRecords := o.Duration == 0 || o.Count > 0 && r.Records >= o.Count
	if endedByRecords && r.Records > 0 {
		elapsed = lastRecord
	}
	r.setRates(elapsed)
	idle := elapsed - lastRecord
	r.noteIf(r.Records > 0 && idle > elapsed/10,
		fmt.Sprintf("the rates include the last %.1f s, in which no record arrived; --repeat keeps reading", idle.Seconds()))
	r.noteIf(o.EndToEnd && o.FromOffset != FromEnd, "latency includes the age of any records from before the run; --from -1 skips them")
}

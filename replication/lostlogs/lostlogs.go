// Package lostlogs handles partitions that are offline because their last log is missing or corrupt. It has the messages
// of `ringlog cluster accept-loss`, and the pure decision on which replica goes on, and at which offset.
//
// This package is implementation, and can change in any release.
package lostlogs

// RangesMax bounds the gaps that are listed for one log.
const RangesMax = 20

// Request asks what accepting the loss would do, or accepts it. Brokers work in the background, so a client repeats it
// until no partition is Pending.
type Request struct {
	// Topics selects partitions. It is empty for all.
	Topics []string `json:"topics,omitempty"`
	// Fresh makes the brokers read the logs again. It is set on a client's first request.
	Fresh bool `json:"fresh,omitempty"`
	// Partial goes on without the replicas that cannot be inspected.
	Partial bool `json:"partial,omitempty"`
	// NextOffset is the least offset for new records.
	NextOffset int64 `json:"next_offset,omitempty"`
	// Accept has the Token of each partition whose loss is accepted.
	Accept []string `json:"accept,omitempty"`
}

// Response lists the partitions that are lost. One that has been replaced is no longer among them.
type Response struct {
	Partitions []Partition `json:"partitions"`
	// Missing are the brokers that did not respond, and may have further ones.
	Missing []int32 `json:"missing_brokers,omitempty"`
	// Replaced has the accepted tokens whose log has been replaced.
	Replaced []string `json:"replaced,omitempty"`
}

// Range is the offsets from From up to, but not including, To.
type Range struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Remains describes what can still be read of a log.
type Remains struct {
	// The offsets from Start up to End are kept, except for the gaps. All later ones are lost.
	Start int64 `json:"start_offset"`
	End   int64 `json:"end_offset"`
	// Gaps lists the first RangesMax of them, and GapOffsets counts the offsets of all.
	Gaps       []Range `json:"gaps,omitempty"`
	GapOffsets int64   `json:"gap_offsets"`
	// Transactions counts those whose records are left out, because their outcome is unknown.
	Transactions int `json:"undecided_transactions"`
	// KnownEnd is the highest offset that the partition is known to have reached. The real end may be higher.
	KnownEnd int64 `json:"known_end_offset"`
	// HasFiles says that the log has a directory, which stays as a left-over log.
	HasFiles bool `json:"has_files"`
}

// Kept counts the offsets that have an intact batch.
func (r *Remains) Kept() int64 { return r.End - r.Start - r.GapOffsets }

// keptFrom is Kept without the offsets below start. It assumes that the gaps that are not listed come after start.
func (r *Remains) keptFrom(start int64) int64 {
	kept := r.End - max(r.Start, start) - r.GapOffsets
	for _, gap := range r.Gaps {
		kept += max(min(gap.To, start)-gap.From, 0)
	}
	return max(kept, 0)
}

// Partition is the plan for one partition.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Broker has the log that the partition goes on with, and Cause says what is wrong with that.
	Broker int32  `json:"broker"`
	Log    string `json:"log"`
	Cause  string `json:"cause"`
	Remains
	// NextOffset is that of the next record.
	NextOffset int64 `json:"next_offset"`
	// Groups have a committed offset in the partition.
	Groups []string `json:"groups,omitempty"`
	// Token names the log and its intact batches, so that an acceptance covers no other loss.
	Token string `json:"token,omitempty"`
	// Pending says that a broker is still reading or copying, and BytesDone how far it is.
	Pending   bool  `json:"pending,omitempty"`
	BytesDone int64 `json:"bytes_done,omitempty"`
	// Error says why the loss cannot be accepted.
	Error string `json:"error,omitempty"`
}

// State is the condition of one replica.
type State string

// The states.
const (
	StateUsable  State = "usable"
	StateLost    State = "lost"    // its log is missing or corrupt
	StateOffline State = "offline" // its log may be intact, as on a disk that has failed
)

// Replica is what one broker knows of a partition. Brokers exchange it as JSON: add fields, and change none.
type Replica struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Broker    int32  `json:"broker"`
	// State is empty if the broker has no replica.
	State State  `json:"state,omitempty"`
	Log   string `json:"log,omitempty"`
	Cause string `json:"cause,omitempty"`
	Remains
	Token     string `json:"token,omitempty"`
	Pending   bool   `json:"pending,omitempty"`
	BytesDone int64  `json:"bytes_done,omitempty"`
	// Error says why the files of a lost log cannot be read.
	Error string `json:"error,omitempty"`
	// Groups are those of the broker's coordinators, and CommittedMax is their highest offset.
	Groups       []string `json:"groups,omitempty"`
	CommittedMax int64    `json:"committed_max,omitempty"`
}

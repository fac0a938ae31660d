package adminwire

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// SalvageOp is the operation of a SalvageRequest.
type SalvageOp string

// The operations.
const (
	SalvageList SalvageOp = "list"
	SalvageRead SalvageOp = "read"
	// SalvageCheckReplay authorizes a replay and describes its target.
	SalvageCheckReplay  SalvageOp = "check-replay"
	SalvageMarkReplayed SalvageOp = "mark-replayed"
	SalvageDrop         SalvageOp = "drop"
)

// Changes reports whether the operation changes the broker's state.
func (op SalvageOp) Changes() bool { return op == SalvageMarkReplayed || op == SalvageDrop }

// SalvageRequest is exchanged between releases, like the types below: add fields, and change none.
type SalvageRequest struct {
	Op SalvageOp `json:"op"`
	ID string    `json:"id,omitempty"`
	// Offset is where a read starts.
	Offset int64 `json:"offset,omitempty"`
	// To is the topic that a replay writes to, if not the entry's own.
	To string `json:"to,omitempty"`
}

// SalvageResponse has a Kafka error code, or the fields of its operation.
type SalvageResponse struct {
	ErrorCode int16  `json:"error_code,omitempty"`
	Error     string `json:"error,omitempty"`

	SalvageListing
	Page   SalvagePage   `json:"page,omitzero"`
	Target SalvageTarget `json:"target,omitzero"`
}

// SalvagePage describes the batches of one read, which include no control batches.
type SalvagePage struct {
	// Outcomes has one element for each batch.
	Outcomes []SalvageOutcome `json:"outcomes,omitempty"`
	// Corrupt are the offsets that the read has passed over.
	Corrupt []SalvageRange `json:"corrupt,omitempty"`
	// Next is the offset at which reading continues, unless End is set.
	Next int64 `json:"next"`
	End  bool  `json:"end,omitempty"`
}

// SalvageOutcome is how the transaction of a batch ended.
type SalvageOutcome uint8

// The outcomes. A batch outside any transaction is committed, and one without a marker in its entry is open.
const (
	SalvageOpen SalvageOutcome = iota
	SalvageCommitted
	SalvageAborted
)

// SalvageRange is a range of offsets.
type SalvageRange struct {
	From int64 `json:"from"`
	To   int64 `json:"to"` // inclusive
}

// Contains reports whether the range includes an offset.
func (r SalvageRange) Contains(offset int64) bool { return r.From <= offset && offset <= r.To }

func (r SalvageRange) String() string { return fmt.Sprintf("%d..%d", r.From, r.To) }

// SalvageListing is the salvage of one broker.
type SalvageListing struct {
	Entries []SalvageEntry `json:"entries,omitempty"`
	// Evicted are the entries that the broker removed to stay within its limits.
	Evicted []SalvageEntry `json:"evicted,omitempty"`
	Held    []SalvageHeld  `json:"held,omitempty"`
	// Incomplete says why the broker may have further entries.
	Incomplete string `json:"incomplete,omitempty"`
}

// Visible returns a copy with the topics that a user may describe, and with the orphans if that is allowed.
func (l SalvageListing) Visible(describes func(topic string) bool, orphans bool) SalvageListing {
	hidden := func(topic string, orphan bool) bool { return orphan && !orphans || !orphan && !describes(topic) }
	for _, entries := range []*[]SalvageEntry{&l.Entries, &l.Evicted} {
		*entries = slices.DeleteFunc(slices.Clone(*entries), func(e SalvageEntry) bool { return hidden(e.Topic, e.Orphan) })
	}
	l.Held = slices.DeleteFunc(slices.Clone(l.Held), func(h SalvageHeld) bool { return hidden(h.Topic, false) })
	return l
}

// SalvageHeld is a removed replica whose files a broker keeps, because it cannot set their records aside.
type SalvageHeld struct {
	// ID is that of the log. SalvageDrop takes it.
	ID        string `json:"id"`
	Broker    int32  `json:"broker"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Error     string `json:"error"`
}

func (h SalvageHeld) String() string {
	return fmt.Sprintf("broker %d cannot set aside log %s of %s-%d: %s", h.Broker, h.ID, h.Topic, h.Partition, h.Error)
}

// SalvageEntry is a range of records that one replica has set aside.
type SalvageEntry struct {
	// ID is unique in the cluster.
	ID        string `json:"id"`
	Broker    int32  `json:"broker"`
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"` // inclusive
	Records   int64  `json:"records"`
	Bytes     int64  `json:"bytes"`
	Reason    string `json:"reason"`
	// Accepted marks a loss that an operator agreed to.
	Accepted bool `json:"accepted"`
	Replayed bool `json:"replayed"`
	// Unconfirmed marks a replay that was reported by a user who may not drop the entry.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Time is when the records were set aside.
	Time time.Time `json:"time"`
	// Corrupt offsets cannot be read, and nothing can while the disk is offline.
	Corrupt     []SalvageRange `json:"corrupt,omitempty"`
	DiskOffline bool           `json:"disk_offline,omitempty"`
	// Orphan marks an entry whose topic id is not in the metadata. Its name may belong to another topic.
	Orphan bool `json:"orphan,omitempty"`
	// EvictedFor is the limit that an evicted entry exceeded, or "missing" if it left with a disk or a broker.
	EvictedFor string `json:"evicted_for,omitempty"`
}

const (
	// SalvageMissing is the EvictedFor of an entry that left with a disk or a broker.
	SalvageMissing = "missing"
	// UnlistedLogPrefix starts the id of an entry that stands for a missing unlisted log.
	UnlistedLogPrefix = "logs-"
)

// IsMissing reports whether the entry would return with its disk.
func (e SalvageEntry) IsMissing() bool { return e.EvictedFor == SalvageMissing }

// IsUnlistedLog reports whether the entry stands for a whole log. It then has no partition, offsets, counts or time.
func (e SalvageEntry) IsUnlistedLog() bool { return strings.HasPrefix(e.ID, UnlistedLogPrefix) }

// Label names the entry's partition, or says why it has none.
func (e SalvageEntry) Label() string {
	if e.IsUnlistedLog() {
		return "unlisted log"
	}
	return fmt.Sprintf("%s-%d", cmp.Or(e.Topic, "(unknown topic)"), e.Partition)
}

// Offsets returns From and To.
func (e SalvageEntry) Offsets() SalvageRange { return SalvageRange{e.From, e.To} }

// Unresolved reports whether the entry awaits an operator's decision.
func (e SalvageEntry) Unresolved() bool { return !e.Accepted && !e.Replayed && e.EvictedFor == "" }

// State is the entry's condition in one word.
func (e SalvageEntry) State() string {
	switch {
	case e.EvictedFor != "":
		return "evicted"
	case e.Unconfirmed:
		return "unconfirmed"
	case e.Replayed:
		return "replayed"
	case e.Accepted:
		return "accepted"
	}
	return "unresolved"
}

// SalvageTarget is what a replay must know of the topic that it writes to.
type SalvageTarget struct {
	Topic         string   `json:"topic"`
	TopicID       [16]byte `json:"topic_id"`
	Partitions    int32    `json:"partitions"`
	BatchBytesMax int      `json:"batch_bytes_max"`
	// Original says that it is the topic from which the entry was removed.
	Original   bool `json:"original,omitempty"`
	Compacted  bool `json:"compacted,omitempty"`
	AppendTime bool `json:"append_time,omitempty"`
	// RecordAgeMaxMillis is the retention time if that counts from record timestamps, and otherwise 0.
	RecordAgeMaxMillis int64 `json:"record_age_max_millis,omitempty"`
}

// SalvageCounts sums up one broker's salvage, without the entries whose replay is confirmed.
type SalvageCounts struct {
	Unresolved  SalvageCount `json:"unresolved,omitzero"`
	Accepted    SalvageCount `json:"accepted,omitzero"`
	Unconfirmed SalvageCount `json:"unconfirmed,omitzero"`
	// Lost counts the evictions of unresolved entries, and Evicted the others.
	Lost    SalvageCount `json:"lost,omitzero"`
	Evicted SalvageCount `json:"evicted,omitzero"`
	// Missing is the part of Lost that left with a disk or a broker.
	Missing SalvageCount `json:"missing,omitzero"`
	// Held counts the logs that could not be set aside.
	Held int `json:"held,omitempty"`
	// Of those, Uncompared wait for their partition's leader, and LeaderDamaged for the repair of its corrupt records.
	Uncompared    int `json:"uncompared,omitempty"`
	LeaderDamaged int `json:"leader_damaged,omitempty"`
	// UnreadDisks may have entries that are not counted.
	UnreadDisks int `json:"unread_disks,omitempty"`
	// Stuck counts the former replicas that a failed disk keeps from being removed. Only the removal of a broker asks for it.
	Stuck int64 `json:"stuck,omitempty"`
	// Interrupted counts the entries with the reason SalvageInterrupted. Accepted omits them, and Evicted their evictions.
	Interrupted SalvageCount `json:"interrupted,omitzero"`
}

// SalvageInterrupted is the reason of the entries that a crash alone explains. They cause no warning.
const SalvageInterrupted = "interrupted-write"

// SalvageCount counts entries and their records.
type SalvageCount struct {
	Entries int   `json:"entries"`
	Records int64 `json:"records"`
}

// Add counts an entry.
func (c *SalvageCount) Add(records int64) { c.Entries, c.Records = c.Entries+1, c.Records+records }

package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/limits"
	"ringlog/meta"
)

// Facts is what is known of a cluster.
type Facts struct {
	NoController bool
	// SeedsOnly says that no broker serves metadata. Brokers then has the nodes that were asked, without their ids.
	SeedsOnly   bool
	Brokers     []Broker
	Controllers []adminwire.Controller
	// Partitions may omit those with all replicas in sync. PartitionCount includes them.
	Partitions     []Partition
	PartitionCount int
	// Unchecked counts further partitions, which the user may not describe.
	Unchecked int
	// PendingLevel is the feature level that awaits finalization, or 0.
	PendingLevel int
	// FailingMirrors has the state of each mirror that has stopped copying, by name.
	FailingMirrors map[string]string
	// Waits are the reports of members that wait at startup although the cluster has a controller.
	Waits []adminwire.StartupWait
}

// Broker is what is known of one broker. Brokers exchange it as JSON between releases: add fields, and change none.
type Broker struct {
	ID int32 `json:"-"`
	// Down is "fenced" or "unreachable" for a broker that is not up.
	Down string `json:"-"`
	// LastCopies counts, for a broker that is down, the partitions of which it may have the only complete copy.
	LastCopies int `json:"-"`
	// Partial says that the broker did not send this structure, so that a zero field may mean unknown.
	Partial bool `json:"-"`
	// Timeout is the one that a request exceeded, if that is the cause of Partial.
	Timeout time.Duration `json:"-"`
	// PartitionCount is that of the whole cluster.
	PartitionCount int `json:"partition_count,omitempty"`
	// Failure is why /healthz fails.
	Failure            string                  `json:"failure,omitempty"`
	Disks              []Disk                  `json:"disks,omitempty"`
	Backlog            adminwire.Backlog       `json:"backlog,omitzero"`
	FailedLogs         int64                   `json:"failed_logs,omitempty"`
	CorruptRanges      int64                   `json:"corrupt_ranges,omitempty"`
	UncleanableLogs    int64                   `json:"uncleanable_logs,omitempty"`
	CompactionBehind   int64                   `json:"compaction_behind,omitempty"` // logs
	DiskWaitSeconds    int                     `json:"disk_wait_seconds,omitempty"`
	DiskSlow           bool                    `json:"disk_slow,omitempty"`           // that wait is in a queue that moves
	TransactionSeconds int                     `json:"transaction_seconds,omitempty"` // for which one has blocked consumers
	TierMismatch       bool                    `json:"tier_mismatch,omitempty"`
	TierSuperseded     bool                    `json:"tier_superseded,omitempty"`
	TierUnclaimed      bool                    `json:"tier_unclaimed,omitempty"` // the feature level has no claims
	TierFailing        int64                   `json:"tier_failing,omitempty"`   // partitions
	BelowFactor        int                     `json:"below_factor,omitempty"`   // partitions of the whole cluster that await an intended replica
	TierHeld           bool                    `json:"tier_held,omitempty"`      // some objects are exempt from deletion
	TierSetAside       int                     `json:"tier_set_aside,omitempty"` // held segments that no topic serves, without the operator's consent
	Damage             []adminwire.Damage      `json:"damage,omitempty"`
	Withheld           []Withheld              `json:"withheld,omitempty"`
	RejectedTLS        []string                `json:"rejected_tls,omitempty"` // ports
	Salvage            adminwire.SalvageCounts `json:"salvage,omitzero"`
	KeptFiles          []string                `json:"kept_files,omitempty"`
	Settings           map[string]string       `json:"settings,omitempty"` // only for those who may describe them
	// Overrides names the broker settings that have a dynamic value on this broker alone.
	Overrides []string `json:"overrides,omitempty"`

	TierUnreadable []adminwire.RemoteFault `json:"tier_unreadable,omitempty"`
	// TierUnchecked says that the broker has not compared its store with the metadata since startup.
	TierUnchecked bool `json:"tier_unchecked,omitempty"`
	// TierNewIDFile is the file in the metadata directory that says that the cluster id has changed, if there is a tiered store.
	TierNewIDFile string `json:"tier_new_id_file,omitempty"`

	// Limits has the tables that are full or nearly so.
	Limits []limits.Use `json:"limits,omitempty"`

	// ConnectionsWait says that new connections wait for file descriptors, or recently have.
	ConnectionsWait bool `json:"connections_wait,omitempty"`

	// AdminHidesNames says that scrapers without a login get no series of topics and groups.
	AdminHidesNames bool `json:"admin_hides_names,omitempty"`

	Expiry *adminwire.Expiry `json:"expiry,omitempty"`

	// LostLogs counts the failed logs that no other replica can replace, and Lost has the first LostLogsMax.
	LostLogs int                 `json:"lost_logs,omitempty"`
	Lost     []adminwire.LostLog `json:"lost,omitempty"`
	// GivenUpLogs counts the failed logs that are corrupt, and whose replacements wait for a copy from a leader.
	GivenUpLogs int `json:"given_up_logs,omitempty"`
	// ReturnedLogs counts the offline partitions whose former log this broker has, but does not use.
	ReturnedLogs int `json:"returned_logs,omitempty"`
	// FindsHanging says that the broker can tell which are hanging transactions. HangingCount counts them, and Hanging has the first.
	FindsHanging  bool                `json:"finds_hanging,omitempty"`
	HangingCount  int                 `json:"hanging_count,omitempty"`
	Hanging       []adminwire.Hanging `json:"hanging,omitempty"`
	SalvageCauses SalvageCauses       `json:"salvage_causes,omitzero"`
	// InterruptedFiles are the kept files that a crash alone explains. KeptFiles omits them.
	InterruptedFiles []string `json:"interrupted_files,omitempty"`
	// SalvageLostIDs names some of the entries that Salvage.Lost counts.
	SalvageLostIDs []string `json:"salvage_lost_ids,omitempty"`

	// UnlistedLogs are in no metadata for an unknown reason, and LeftOverLogs for a known one.
	UnlistedLogs int `json:"unlisted_logs,omitempty"`
	LeftOverLogs int `json:"left_over_logs,omitempty"`
	// MetadataConflicts are those that nodes have reported to this broker, or its own.
	MetadataConflicts []adminwire.MetadataConflict `json:"metadata_conflicts,omitempty"`
	Strangers         []adminwire.Stranger         `json:"strangers,omitempty"`
	// Waiting is all that a node sends while its startup waits for other nodes.
	Waiting *adminwire.StartupWait `json:"waiting,omitempty"`
	// AwaitedApprovals are the other nodes that wait for a review of the users and ACLs. They have only NodeID and Approval.
	AwaitedApprovals []adminwire.StartupWait `json:"awaited_approvals,omitempty"`
	// Unregistered are the nodes of the whole cluster that have joined it and never finished a startup.
	Unregistered []int32 `json:"unregistered,omitempty"`
	// Unreachable are the running brokers that this one cannot connect to.
	Unreachable []int32 `json:"unreachable,omitempty"`
	// Absences has the other brokers that are fenced in its metadata, whose index is MetadataIndex.
	Absences      map[int32]adminwire.Absence `json:"absences,omitempty"`
	MetadataIndex uint64                      `json:"metadata_index,omitempty"`
	// StalledFollowers are the brokers that it keeps out of ISRs, because they have stalled commits.
	StalledFollowers []int32 `json:"stalled_followers,omitempty"`
	// SlowReplicas are the brokers, possibly this one, that it finds much slower than the other replicas of a partition.
	SlowReplicas []int32 `json:"slow_replicas,omitempty"`

	// TierDelayMillis is when the hold after a reboot or upgrade ends. TierKeptMillis is the same once it keeps deleted records.
	TierDelayMillis int64 `json:"tier_delay_until_millis,omitempty"`
	TierKeptMillis  int64 `json:"tier_kept_until_millis,omitempty"`
}

// Disk is one data directory.
type Disk struct {
	Path      string              `json:"path"`
	State     adminwire.DiskState `json:"state"`
	UsedShare float64             `json:"used_share"`
	// LatencyMillis is the time of its fastest recent commit, and WaitSeconds how long its requests wait.
	LatencyMillis int64 `json:"latency_millis,omitempty"`
	WaitSeconds   int   `json:"wait_seconds,omitempty"`
	// Unproven says that startup found logs whose last records may have been in a missing or damaged journal.
	Unproven bool `json:"unproven,omitempty"`
	// Reopens says that the disk is offline or has failed a write, and that the broker recovers it once the device works.
	Reopens bool `json:"reopens,omitempty"`
	// Older says that the disk is offline because it lacks records that it had, and NeedsAccept that a restart does not change that.
	Older       bool `json:"older,omitempty"`
	NeedsAccept bool `json:"needs_accept,omitempty"`
	// MayBeComplete qualifies Older: the disk is a copy, but is not known to lack records.
	MayBeComplete bool `json:"may_be_complete,omitempty"`
	// Diverged says that an older copy was online, so that the original may lack records too.
	Diverged bool `json:"diverged,omitempty"`
	// OtherContents says that the disk is offline because something else is mounted in its place.
	OtherContents bool `json:"other_contents,omitempty"`
	// Error is why the disk is offline, and what the last attempt to reopen it has found.
	Error string `json:"error,omitempty"`
}

// UsedShare is how full a file system is, and 0 if its size is unknown.
func UsedShare(freeBytes, totalBytes int64) float64 {
	return 1 - float64(max(freeBytes, 0)+1)/float64(max(totalBytes, 0)+1)
}

// Partition is the replication state of one partition.
type Partition struct {
	Topic                          string // empty if the user may not see it
	ID                             int32
	Offline, Disputed, BelowMinISR bool
	// Replicas includes those that a reassignment is adding, and Established does not.
	InSync, Established, Replicas int
	// DisputedOffsets counts those that a follower has and the leader lacks.
	DisputedOffsets int64
	// Brokers are those with a replica.
	Brokers []int32
}

// DescribePartition reads a partition's facts from the metadata.
func DescribePartition(image *meta.Image, p *meta.Partition) Partition {
	disputed := int64(0)
	for _, d := range p.Disputes {
		disputed = max(disputed, d.To-d.From)
	}
	return Partition{DisputedOffsets: disputed, ID: p.ID, Offline: image.Leaderless(p), Disputed: p.Disputed(), BelowMinISR: len(p.ISR) < int(p.MinISR),
		InSync: len(p.ISR), Established: len(p.Established()), Replicas: len(p.Replicas), Brokers: p.Replicas}
}

// FromImage returns the facts that the metadata holds, without the names of the topics that are not visible.
// stranded are the brokers that are down while no controller can replace them as leaders.
func FromImage(image *meta.Image, visible func(topic string) bool, stranded ...int32) Facts {
	f := Facts{PartitionCount: image.PartitionCount()}
	if image.Level() < meta.LevelMax {
		f.PendingLevel = int(meta.LevelMax)
	}
	for topic, p := range image.Partitions() {
		facts := DescribePartition(image, p)
		if facts.Offline = facts.Offline || slices.Contains(stranded, p.Leader); facts.Worst() != nil {
			if visible(topic.Name) {
				facts.Topic = topic.Name
			}
			f.Partitions = append(f.Partitions, facts)
		}
	}
	return f
}

// sharedSettings should be equal on all brokers, like the defaults of topic settings.
var sharedSettings = []string{
	"default.replication.factor", "offsets.retention.minutes", "offsets.topic.replication.factor",
	"producer.id.expiration.ms", "transactional.id.expiration.ms",
	"transaction.state.log.min.isr", "transaction.state.log.replication.factor",
}

// IsShared reports whether a broker setting is compared. An unset default.replication.factor is not: it shows as 1,
// but follows the number of brokers.
func IsShared(name string, unset bool) bool {
	return slices.Contains(sharedSettings, name) && !(unset && name == "default.replication.factor")
}

// Settings returns a broker's values of the settings that should be equal on all brokers.
func Settings(defaults *meta.Defaults) map[string]string {
	settings := map[string]string{}
	for _, key := range meta.TopicConfigKeys() {
		settings[key.Name] = defaults.DescribeTopic(&meta.Topic{}, key).Value
	}
	for _, name := range sharedSettings {
		if key, known := meta.BrokerConfigKey(name); known && IsShared(name, defaults.DescribeBroker(key).Source == meta.ConfigSourceDefault) {
			settings[name] = strings.TrimSpace(defaults.DescribeBroker(key).Value)
		}
	}
	return settings
}

// DifferingSetting is a setting on which brokers disagree.
type DifferingSetting struct {
	// Name is that of the topic setting, if this is its default.
	Name   string           `json:"name"`
	Values map[int32]string `json:"values"` // by broker
}

// String lists the values in broker order.
func (d DifferingSetting) String() string {
	var values []string
	for _, id := range slices.Sorted(maps.Keys(d.Values)) {
		values = append(values, fmt.Sprintf("%s on broker %d", d.Values[id], id))
	}
	return d.Name + " is " + strings.Join(values, ", ")
}

// DifferingSettings compares each setting among the brokers that report it, which an older release may not.
func (f *Facts) DifferingSettings() []DifferingSetting {
	values, differing := map[string]map[int32]string{}, []DifferingSetting{}
	for _, b := range f.Brokers {
		for name, value := range b.Settings { // in any order: the names are sorted below
			if values[name] == nil {
				values[name] = map[int32]string{}
			}
			values[name][b.ID] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if distinct := slices.Compact(slices.Sorted(maps.Values(values[name]))); len(distinct) > 1 {
			differing = append(differing, DifferingSetting{name, values[name]})
		}
	}
	return differing
}

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/admin/drill/devcluster"
)

// Plan is one history. Every step is valid in every state, if only as a no-op, so any subset of the steps can run.
type Plan struct {
	Seed       uint64     `json:"seed"`
	Deployment deployment `json:"deployment"`
	Topics     []Topic    `json:"topics"`
	Steps      []step     `json:"steps"`
	// Discard is the operator's choice when status offers to keep or discard newer metadata.
	Discard bool `json:"discard,omitempty"`
	// Routine histories have no faults and no operator. See routine.go.
	Routine bool `json:"routine,omitempty"`
}

// fencesEarly reports whether the nodes of the current release replace silent leaders before their session times out.
func (p Plan) fencesEarly() bool { return p.Seed%3 == 0 }

// deployment is the cluster that a history starts with.
type deployment struct {
	// Standalone runs a single broker without peers. Otherwise it is a cluster of one.
	Standalone  bool `json:"standalone,omitempty"`
	Brokers     int  `json:"brokers"`
	Controllers int  `json:"controllers,omitempty"` // dedicated ones
	Disks       int  `json:"disks"`
	MetadataDir bool `json:"metadata_dir,omitempty"` // brokers keep their metadata on a further disk
	Shards      int  `json:"shards"`
	NoJournal   bool `json:"no_journal,omitempty"`
	Rebalance   bool `json:"rebalance,omitempty"` // leadership returns to the first replica within a second
	// Late brokers start only with a step. Previous nodes start with the previous release.
	Late     []int32 `json:"late,omitempty"`
	Previous []int32 `json:"previous,omitempty"`
}

// Topic is a topic of the workload.
type Topic struct {
	Name       string `json:"name"`
	Partitions int32  `json:"partitions"`
	Factor     int16  `json:"factor"` // -1 is the default
	Relaxed    bool   `json:"relaxed,omitempty"`
	Compacted  bool   `json:"compacted,omitempty"`
	Tiered     bool   `json:"tiered,omitempty"`
	Rolling    bool   `json:"rolling,omitempty"` // segments roll between two writes
	Large      bool   `json:"large,omitempty"`   // records bypass the journal
	Mirrored   bool   `json:"mirrored,omitempty"`
}

// Action is what a step does.
type Action string

// The workload.
const (
	CreateTopic Action = "create-topic"
	DeleteTopic Action = "delete-topic"
	Configure   Action = "configure" // change a dynamic setting
	Churn       Action = "churn"     // change the metadata until an absent node needs a snapshot
	Write       Action = "write"
	Read        Action = "read"
	Commit      Action = "commit-offsets"
	Grant       Action = "grant"  // create a user, or an Allow ACL
	Revoke      Action = "revoke" // delete it
	Deny        Action = "deny"
	TakeJobs    Action = "take-jobs"
	ResetQueue  Action = "reset-queue"
	WriteSource Action = "write-source"
	Settle      Action = "settle" // wait for leaders and in-sync replicas, as far as the running nodes allow
	Wait        Action = "wait"
)

// The events.
const (
	Kill         Action = "kill"
	Stop         Action = "stop"
	Start        Action = "start"
	Reboot       Action = "reboot"
	ColdCopy     Action = "cold-copy" // replace the disks of a stopped node with copies
	Readdress    Action = "new-address"
	Freeze       Action = "freeze"
	Slow         Action = "slow"
	Thaw         Action = "thaw"
	Clock        Action = "set-clock"
	Setting      Action = "set"
	Upgrade      Action = "switch-release"
	Snapshot     Action = "snapshot"
	Restore      Action = "restore"
	Wipe         Action = "wipe"
	Unmount      Action = "unmount"
	Mount        Action = "mount"
	Swap         Action = "swap-disks"
	Exchange     Action = "exchange-disks" // of two nodes, until they have tried to start
	Remove       Action = "remove"
	Flip         Action = "flip-bit"
	Cut          Action = "cut"
	Isolate      Action = "isolate" // cut a broker from the other brokers, and expect producers to go on
	Reconnect    Action = "reconnect"
	Elect        Action = "elect"
	ElectUnclean Action = "elect-unclean"
	Drain        Action = "drain"
	Move         Action = "move"
	Reassign     Action = "reassign"
	Balance      Action = "balance"
	Decommission Action = "decommission"
	Recover      Action = "recover"
	Finalize     Action = "finalize"
	Trim         Action = "trim"
	Mirror       Action = "mirror"
	Promote      Action = "promote"
)

// The values of Step.What for Write.
const (
	acksAll     = "acks=all"
	acksOne     = "acks=1"
	idempotent  = "idempotent"
	transaction = "transaction"
	aborted     = "aborted-transaction"
	abandoned   = "abandoned-transaction" // left to its timeout, or to the next producer
)

// readCommitted is a value of Step.What for Read.
const readCommitted = "read-committed"

func transactional(mode string) bool {
	return mode == transaction || mode == aborted || mode == abandoned
}

// The values of Step.What for Remove and Flip.
const (
	oldestSegment = "oldest-segment"
	newestSegment = "newest-segment"
	indexFile     = "index"
	manifestFile  = "log.meta"
	logDirectory  = "log-directory"
	checkpoint    = "shard-0.checkpoint"
	journalFile   = "shard-0.journal"
	metadataFile  = "metadata.db"
)

// step is one action of a client or an operator.
type step struct {
	Action Action  `json:"action"`
	Nodes  []int32 `json:"nodes,omitempty"`
	To     []int32 `json:"to,omitempty"`   // the far ends of a cut
	Disk   string  `json:"disk,omitempty"` // empty is all
	Topic  string  `json:"topic,omitempty"`
	// What is the kind of write, file or cut, or the name of a user, ACL, snapshot or setting.
	What string `json:"what,omitempty"`
	// Pick selects a partition, record or placement.
	Pick int `json:"pick,omitempty"`
	// Whole damages every partition of the topic instead of the picked one.
	Whole bool `json:"whole,omitempty"`
	// Spread damages another batch on each node.
	Spread bool `json:"spread,omitempty"`
	// Live unmounts or mounts a disk under the running broker.
	Live bool `json:"live,omitempty"`
	// Duration is that of a wait, the offset of a clock, or when a command is killed before it is repeated.
	Duration time.Duration `json:"duration,omitempty"`
}

func (d deployment) brokers() []int32 { return sequence(1, d.Brokers) }

func (d deployment) controllers() []int32 {
	return sequence(devcluster.FirstControllerID, d.Controllers)
}

func (d deployment) nodes() []int32 { return slices.Concat(d.brokers(), d.controllers()) }

func (d deployment) clustered() bool { return d.Brokers+d.Controllers > 1 }

// logDisks names the disks of a broker that hold logs.
func (d deployment) logDisks() []string { return []string{"a", "b"}[:d.Disks] }

// disks names all disks of a node. The first has the metadata.
func (d deployment) disks(node int32) []string {
	switch {
	case node >= devcluster.FirstControllerID:
		return []string{"a"}
	case d.MetadataDir:
		return append([]string{"m"}, d.logDisks()...)
	}
	return d.logDisks()
}

func sequence(first int32, count int) (ids []int32) {
	for i := range int32(count) {
		ids = append(ids, first+i)
	}
	return ids
}

// active lists the partitions that the workload uses: the last ones, which a bulk creation reaches last.
func (t Topic) active() []int32 {
	count := min(t.Partitions, 3)
	return sequence(t.Partitions-count, int(count))
}

func (p Plan) topic(name string) Topic {
	if i := slices.IndexFunc(p.Topics, func(t Topic) bool { return t.Name == name }); i >= 0 {
		return p.Topics[i]
	}
	return Topic{}
}

func (p Plan) mirrored() Topic {
	if i := slices.IndexFunc(p.Topics, func(t Topic) bool { return t.Mirrored }); i >= 0 {
		return p.Topics[i]
	}
	return Topic{}
}

func (p Plan) has(action Action) bool {
	return slices.ContainsFunc(p.Steps, func(s step) bool { return s.Action == action })
}

// phrase joins the parts whose condition holds.
type phrase []string

func (p phrase) with(condition bool, format string, arguments ...any) phrase {
	if !condition {
		return p
	}
	return append(p, fmt.Sprintf(format, arguments...))
}

func (d deployment) String() string {
	return strings.Join(phrase{}.with(true, "%d broker(s)", d.Brokers).with(d.Standalone, "standalone").
		with(d.Controllers > 0, "%d dedicated controller(s)", d.Controllers).
		with(d.Disks > 1, "disks a and b").with(d.MetadataDir, "metadata on disk m").
		with(d.Shards > 1, "%d shards", d.Shards).with(d.NoJournal, "no journal").with(d.Rebalance, "leader rebalancing").
		with(len(d.Late) > 0, "%v not started", d.Late).with(len(d.Previous) > 0, "%v on the previous release", d.Previous), ", ")
}

func (t Topic) String() string {
	return strings.Join(phrase{}.with(true, "%s: %d partition(s)", t.Name, t.Partitions).with(t.Factor > 0, "%d replica(s)", t.Factor).
		with(t.Relaxed, "relaxed").with(t.Compacted, "compacted").with(t.Tiered, "tiered").
		with(t.Rolling, "short segments").with(t.Large, "large records").with(t.Mirrored, "mirrored"), ", ")
}

func (s step) String() string {
	timed := s.Action == Wait || s.Action == Clock
	return strings.Join(phrase{string(s.Action)}.with(s.What != "", "%s", s.What).with(s.Topic != "", "%s", s.Topic).
		with(s.Disk != "", "disk %s", s.Disk).with(len(s.Nodes) > 0, "nodes %v", s.Nodes).with(len(s.To) > 0, "to %v", s.To).
		with(s.Whole, "in every partition").with(s.Spread, "in different batches").with(s.Live, "while running").with(s.Pick > 0, "(pick %d)", s.Pick).with(timed, "%v", s.Duration).
		with(!timed && s.Duration > 0, "(killed after %v, then repeated)", s.Duration), " ")
}

func (p Plan) String() string {
	lines := phrase{fmt.Sprintf("seed %d: %v", p.Seed, p.Deployment)}.with(p.Routine, "     routine")
	for _, t := range p.Topics {
		lines = append(lines, "     "+t.String())
	}
	for i, s := range p.Steps {
		lines = append(lines, fmt.Sprintf("%3d. %v", i+1, s))
	}
	return strings.Join(lines, "\n")
}

package raftctl

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

const (
	// votersMax is how large a quorum may be: five survive the loss of two.
	votersMax = 5
	// commandBytesMax bounds one encoded command; a CreateTopics at its limit of partitions is
	// a twentieth of it.
	commandBytesMax = 8 << 20
	// envelopeBytes precede each command in the log.
	envelopeBytes = raftnode.EnvelopeBytes
	// proposalsMax bounds the commands that are proposed and not yet answered.
	proposalsMax = 1024
)

// Options configures a Controller.
type Options struct {
	// NodeID is this broker's id, 0 or more.
	NodeID int32
	// ClusterID is the cluster that the data must belong to.
	ClusterID string
	// Create makes the file, which must not be there; without it the file must
	// be there.
	Create bool
	// Level and Generation are those of the cluster that Create founds. The default is meta.LevelInitial.
	Level      meta.FeatureLevel
	Generation [16]byte
	// Join, like Create, makes the file, for a node that an existing cluster has admitted.
	Join *Snapshot
	// Replace makes Join replace an existing file, which is kept at DiscardedPath.
	Replace bool
	// Replacing, if set, is called before the leader's snapshot replaces a log that records no revisions, and so cannot show
	// that the snapshot has its changes. keep makes a durable copy of the file and returns its path. An error ends the Controller.
	Replacing func(own, snapshot *meta.Image, keep func() (string, error)) error
	// Observe, if set, is called for each command and each snapshot from the leader, before Image shows it. Unlike a
	// subscriber it sees every step, so it must not block. command is nil for a snapshot.
	Observe func(before, after *meta.Image, command meta.Command)
	// DirectoryID, if set, must be the one that the cluster has for this node.
	DirectoryID [16]byte
	// Voters are the quorum that Create starts with, this broker among them; the default is
	// this broker alone.
	Voters []int32
	// Transport sends to the other voters; may be nil for a quorum of one.
	Transport Transport
	// TickInterval is the unit of raft's time: a leader is missed after ten, and heartbeats
	// come every two. The default, 100 ms, gives Kafka's
	// controller.quorum.election.timeout.ms of 1 s.
	TickInterval time.Duration
	// SnapshotLogBytes is how much log is kept before a snapshot replaces it; the
	// default is 4 MiB. A large image waits for twice its own size.
	SnapshotLogBytes int64
	// SnapshotEntries is how many entries a snapshot may lie behind, however small they are: a start applies them all, and each
	// costs the more the more topics there are. The default is 2048.
	SnapshotEntries uint64
	// Logger gets what operators should know; the default discards it.
	Logger *slog.Logger
}

// withDefaults returns o with its zero values replaced, or all that is wrong with it.
func (o Options) withDefaults() (Options, error) {
	if len(o.Voters) == 0 {
		o.Voters = []int32{o.NodeID}
	}
	if o.TickInterval == 0 {
		o.TickInterval = 100 * time.Millisecond
	}
	if o.SnapshotLogBytes == 0 {
		o.SnapshotLogBytes = 4 << 20
	}
	if o.SnapshotEntries == 0 {
		o.SnapshotEntries = 2048
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("raftctl: "+format, args...)) }
	if o.NodeID < 0 {
		fault("node id %d is negative", o.NodeID)
	}
	if o.ClusterID == "" {
		fault("the cluster id is empty")
	}
	if len(o.Voters) > votersMax {
		fault("%d voters, more than %d", len(o.Voters), votersMax)
	}
	o.Voters = slices.Sorted(slices.Values(o.Voters))
	if len(slices.Compact(slices.Clone(o.Voters))) != len(o.Voters) || o.Voters[0] < 0 {
		fault("voters %v: each needs an id of its own, 0 or more", o.Voters)
	}
	if !slices.Contains(o.Voters, o.NodeID) {
		fault("broker %d is not among the voters %v", o.NodeID, o.Voters)
	}
	if len(o.Voters) > 1 && o.Transport == nil {
		fault("a quorum of %d needs a transport", len(o.Voters))
	}
	if o.TickInterval < 0 || o.SnapshotLogBytes < 0 {
		fault("tick interval and snapshot size must not be negative")
	}
	return o, errors.Join(faults...)
}

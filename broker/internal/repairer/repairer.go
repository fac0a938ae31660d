// Package repairer owns what a broker does about corrupt, lost and removed logs. It has five owners, each with its own state:
//
//	damage*            DamageWatch      repairs corrupt ranges from other copies, and accepts gaps
//	salvage            Salvager         keeps records that would otherwise be destroyed
//	remover, salvage_* Remover          deletes logs with a tombstone; compares a former replica with its leader first
//	deletion_review    DeletionReviews  a follower's review of what its leader has deleted
//	lost_logs*         LostLogs         replaces a partition's last log if it is missing or corrupt
//
// Packages replication/repair, replication/salvage and replication/lostlogs have the mechanisms. Exported methods are safe for
// concurrent use, except Remover.Take, which belongs to the reconciler.
package repairer

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/broker/tier"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication"
	"ringlog/replication/repair"
	"ringlog/replication/salvage"
)

// Host is what repair needs from the broker.
type Host interface {
	// Tier returns nil without tiered storage.
	Tier() *tier.Tier
	// HandOver passes leaderships of this broker to other replicas.
	HandOver(context.Context, []rpc.HandoverItem) ([]bool, error)
	SurveyLogs(items []replication.SurveyItem, brokers []int32) []replication.LogSummary
	RemoveLog(context.Context, engine.LogID) error
	// Settle waits until the reconciler has finished its current image, and CatchUp until the view has all committed changes.
	Settle()
	CatchUp(context.Context) error
	OfflineLogs() int
	Doubts(meta.LogID) bool
	IsForeignDeletion(meta.LogID) bool
	// Commits returns a lookup of the groups and queues with a position in a partition, and of the highest position.
	Commits(context.Context) func(topic string, partition int32) (groups []string, offsetMax int64)
}

// Options has the fields of broker.Options and broker.Cluster that repair uses.
type Options struct {
	NewReplica     func(label string) engine.Replica
	KeepLeftOver   func(meta.LogID)      // may be nil
	IsLeftOver     func(meta.LogID) bool // may be nil
	StoredMetadata *meta.Image
	RetiredLogs    []*meta.Tombstone
	RetryInterval  time.Duration
}

// Service connects the owners.
type Service struct {
	*node.Node
	Damage    DamageWatch
	Salvage   Salvager
	Remover   Remover
	Deletions DeletionReviews
	Lost      LostLogs
}

// New registers the peer calls of repair. On a dedicated controller it sets up only Damage, which serves some of them.
func New(n *node.Node, host Host, o Options) *Service {
	s, c := &Service{Node: n}, new(peerCalls)
	local, w, d := localNode{n, host, &o, c}, &s.Damage, &s.Deletions
	w.localNode, w.salvage = local, &s.Salvage
	s.Lost.localNode = local // List is empty without logs
	c.readable = rpc.Handle(&n.Peers, rpc.Readable, w.serveReadable)
	c.trimmed = rpc.Handle(&n.Peers, rpc.Trimmed, w.serveTrimmed)
	c.ranges = rpc.Handle(&n.Peers, rpc.Range, w.serveRange)
	c.outcomes = rpc.Handle(&n.Peers, rpc.Outcomes, w.serveOutcomes)
	if n.Engine == nil {
		return s
	}
	d.localNode, d.damage, d.salvage, d.slots = local, w, &s.Salvage, make(chan struct{}, reviewsMax)
	d.recorder.Node, d.recorder.turn = n, make(chan struct{}, 1)
	d.reviews = map[engine.LogID]*deletionReview{}
	s.Remover.init(local, &s.Salvage, w, d)
	s.Salvage.init(local, d)
	s.Lost.init(local)
	return s
}

// Start starts the goroutines, which end when the broker closes.
func (s *Service) Start() {
	for _, run := range []func(){s.Remover.deleted.run, s.Remover.former.run, s.Remover.removeRetiredLogs, s.Salvage.run, s.Salvage.keepRecorded, s.Damage.watchDamage, s.Damage.watchGaps} {
		s.Background.Go(run)
	}
}

// Wait waits for the copies and reviews that replication has started. REQUIRES: replication is closed.
func (s *Service) Wait() { s.Salvage.running.Wait() }

type peerCalls struct {
	readable rpc.Stub[[]readableQuery, []*readableLog]
	trimmed  rpc.Stub[trimmedRanges, rpc.Raw]
	ranges   rpc.Stub[rangeQuery, rpc.Raw]
	outcomes rpc.Stub[outcomesQuery, *repair.Witness]
}

type partitionName struct {
	Topic     string
	Partition int32
}

// localNode has what the owners share. It does not change after New, so it may be copied.
type localNode struct {
	*node.Node
	host    Host
	options *Options
	calls   *peerCalls
}

// SourceOf returns an open log as a source for the salvage store, and its disk.
func (n *localNode) SourceOf(log *engine.Log) (source *salvage.Source, disk int, err error) {
	disk = log.Disk()
	source, err = salvage.NewSource(n.logDirectory(disk, log.ID().String()), n.openForSalvage(log))
	return source, disk, err
}

// logDirectory returns the path of a directory on a disk, or "" if the disk has no real files.
func (n *localNode) logDirectory(disk int, name string) string {
	root := n.Disks()[disk].Directory
	if root == "" {
		return ""
	}
	return filepath.Join(root, name)
}

func (n *localNode) openForSalvage(log *engine.Log) *salvage.OpenLog {
	state := log.State()
	if !n.Clustered { // only a replicated log has a state
		state.Frontiers = log.Frontiers()
	}
	return &salvage.OpenLog{State: state, Read: func(ctx context.Context, offset int64, visit func(record.Batch) error) error {
		for {
			part := engine.ReadPart{Log: log, Offset: offset, BytesMax: salvageReadBytes, Bound: engine.BoundNext}
			read := &engine.Read{Parts: []engine.ReadPart{part}, BytesMax: salvageReadBytes, Aside: true}
			if err := n.AwaitRead(ctx, read); err != nil {
				return err
			}
			batches := slices.Concat(read.Parts[0].Batches...) // a copy, so that a slow disk pins none of the engine's memory
			final := len(batches) > 0 || offset >= read.Parts[0].Frontiers.Next
			if read.Release(); final {
				_, _, err := node.VisitAll([][]byte{batches}, offset, func(batch record.Batch) (bool, error) { return true, visit(batch) })
				return err
			}
			pacing.Sleep(ctx, node.EmptyAnswerPause)
		}
	}}
}

// copiesOf returns the directories of a log. A restored disk can leave it with several.
func (n *localNode) copiesOf(s *suspect) (copies []logCopy, err error) {
	log, open := n.Engine.Log(engine.LogID(s.log))
	for _, disk := range n.Disks() {
		if disk.Err != nil {
			if n.RealEngine != nil && slices.Contains(n.RealEngine.LogsOn(disk.Index), engine.LogID(s.log)) {
				return nil, disk.Err
			}
			continue
		}
		path := n.logDirectory(disk.Index, s.log.String())
		found, err := salvage.HasFiles(path)
		if err != nil {
			return nil, err
		}
		if found || open && log.Disk() == disk.Index {
			copies = append(copies, logCopy{disk.Index, path})
		}
	}
	if open && len(copies) > 0 || len(n.Disks()) == 1 { // opening a log settles its interrupted moves
		return copies, nil
	}
	moves, err := s.moves()
	return append(copies, moves[s.log]...), err
}

// interruptedMoves returns the whole logs that moves between disks have left on the online disks.
func (n *localNode) interruptedMoves() (map[meta.LogID][]logCopy, error) {
	moves := make(map[meta.LogID][]logCopy)
	for _, disk := range n.Disks() {
		if disk.Err != nil || disk.Directory == "" {
			continue
		}
		found, err := salvage.InterruptedMoves(disk.Directory)
		if err != nil {
			return nil, err
		}
		for log, path := range found {
			moves[log] = append(moves[log], logCopy{disk.Index, path})
		}
	}
	return moves, nil
}

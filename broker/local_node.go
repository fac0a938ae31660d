package broker

// Repair and salvage have four owners: damageWatch, salvager, removalGuard and lostLogs. None holds the Broker. Each
// embeds a localNode for what they share, and its init lists what else it takes from the Broker.

import (
	"context"
	"iter"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/salvage"
	"ringlog/meta"
	"ringlog/record"
)

// localLogs is the part of Broker that finds, reads and removes this node's logs, and reads and changes their metadata.
type localLogs interface {
	Image() *meta.Image
	Topics() iter.Seq[*Topic]
	Topic(name []byte) (*Topic, error)
	TopicByID(meta.TopicID) (*Topic, error)
	isForeignDeletion(meta.LogID) bool

	removeLog(context.Context, engine.LogID) error
}

// localNode does not change after init, so it may be copied. Its fields are those of Broker and Options.
type localNode struct {
	localLogs
	node          *node.Node
	nodeID        int32
	cluster       *Cluster // nil on a standalone broker
	engine        engine.API
	realEngine    *engine.Engine
	calls         *peerCalls
	log           *slog.Logger
	limitedLogger *ratelog.Logger
	closing       context.Context
	// background has goroutines that Broker.Close waits for.
	background *sync.WaitGroup
}

func (n *localNode) init(b *Broker) {
	*n = localNode{localLogs: b, node: &b.node, nodeID: b.options.NodeID, cluster: b.options.Cluster, engine: b.engine, realEngine: b.realEngine,
		calls: &b.calls, log: b.log, limitedLogger: b.limitedLogger, closing: b.closing, background: b.reconciler.retry}
}

// logDirectory returns the path of a directory on a disk, or "" if the disk has no real files.
func (n *localNode) logDirectory(disk int, name string) string {
	root := n.node.Disks()[disk].Directory
	if root == "" {
		return ""
	}
	return filepath.Join(root, name)
}

func (n *localNode) openForSalvage(log *engine.Log) *salvage.OpenLog {
	state := log.State()
	if n.cluster == nil { // only a replicated log has a state
		state.Frontiers = log.Frontiers()
	}
	return &salvage.OpenLog{State: state, Read: func(ctx context.Context, offset int64, visit func(record.Batch) error) error {
		for {
			part := engine.ReadPart{Log: log, Offset: offset, BytesMax: salvageReadBytes, Bound: engine.BoundNext}
			read := &engine.Read{Parts: []engine.ReadPart{part}, BytesMax: salvageReadBytes, Aside: true}
			if err := n.node.AwaitRead(ctx, read); err != nil {
				return err
			}
			var batches []byte // a copy, so that a slow disk pins none of the engine's memory
			for _, piece := range read.Parts[0].Batches {
				batches = append(batches, piece...)
			}
			final := len(batches) > 0 || offset >= read.Parts[0].Frontiers.Next
			if read.Release(); final {
				_, _, err := node.VisitAll([][]byte{batches}, offset, func(batch record.Batch) (bool, error) { return true, visit(batch) })
				return err
			}
			node.Sleep(ctx, node.EmptyAnswerPause)
		}
	}}
}

// copiesOf returns the directories of a log. A restored disk can leave it with several.
func (n *localNode) copiesOf(s *suspect) (copies []logCopy, err error) {
	log, open := n.engine.Log(engine.LogID(s.log))
	for _, disk := range n.node.Disks() {
		if disk.Err != nil {
			if n.realEngine != nil && slices.Contains(n.realEngine.LogsOn(disk.Index), engine.LogID(s.log)) {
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
	if open && len(copies) > 0 || len(n.node.Disks()) == 1 { // opening a log settles its interrupted moves
		return copies, nil
	}
	moves, err := s.moves()
	return append(copies, moves[s.log]...), err
}

// interruptedMoves returns the whole logs that moves between disks have left on the online disks.
func (n *localNode) interruptedMoves() (map[meta.LogID][]logCopy, error) {
	moves := make(map[meta.LogID][]logCopy)
	for _, disk := range n.node.Disks() {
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

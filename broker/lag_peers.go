package broker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/lag"
)

const lagSnapshotTimeout = time.Second

// lagQuery asks a leader where a group's committed offsets lie in its logs.
type lagQuery struct {
	Topic     [16]byte
	Positions []group.Position
}

// partitions observes a group's positions in one topic, each on its leader. Unreachable leaders are left out.
func (l *lagLook) partitions(ctx context.Context, topic *Topic, positions []group.Position) []lag.PartitionLook {
	b, seen := l.broker, l.ledPartitions(ctx, topic, positions)
	if b.options.Cluster == nil {
		return seen
	}
	byLeader := make(map[int32][]group.Position)
	for _, at := range positions {
		leader, remote := l.remoteLeader(topic, at.Partition)
		if look := l.prefetched[lagPosition{topic.ID, at}]; remote && look != nil {
			seen = append(seen, *look)
		} else if remote {
			byLeader[leader] = append(byLeader[leader], at)
		}
	}
	for leader, positions := range byLeader {
		remote, err := l.broker.calls.lagObserve.Call(ctx, leader, lagQuery{topic.ID, positions})
		l.unreachable[leader] = err != nil
		for _, look := range remote {
			look.Observation.At = b.lag.now() // rates need this broker's monotonic clock
			seen = append(seen, look)
		}
	}
	slices.SortFunc(seen, func(x, y lag.PartitionLook) int { return cmp.Compare(x.Partition, y.Partition) })
	return seen
}

// ledPartitions observes the positions in the partitions that this broker leads.
func (l *lagLook) ledPartitions(ctx context.Context, topic *Topic, positions []group.Position) []lag.PartitionLook {
	seen := make([]lag.PartitionLook, 0, len(positions))
	for _, at := range positions {
		if log, err := l.broker.leaderLog(topic, at.Partition, LeaderEpochAny); err == nil {
			observation := l.observe(ctx, topic, at.Partition, log, at.Offset)
			observation.CommittedAt = time.UnixMilli(at.CommitMillis)
			seen = append(seen, lag.PartitionLook{
				Partition: at.Partition, LossToldUntil: at.LossToldUntil, Observation: observation,
				Falls: l.broker.lag.falls.of(log.ID()),
			})
		}
	}
	return seen
}

// serveObserve responds to another coordinator's lagQuery.
func (w *lagWatch) serveObserve(ctx context.Context, query lagQuery) ([]lag.PartitionLook, error) {
	topic, err := w.broker.TopicByID(query.Topic)
	if err != nil {
		return nil, err
	}
	look := w.lockPeerLook()
	defer w.forPeers.Unlock()
	return look.forPeer(ctx, topic, query.Positions), nil
}

// lockPeerLook returns the look that serves other coordinators. The caller unlocks forPeers.
func (w *lagWatch) lockPeerLook() *lagLook {
	peers := &w.forPeers
	peers.Lock()
	if time.Since(peers.began) >= w.broker.options.LagInterval {
		peers.look.begin()
		peers.began = time.Now()
	}
	if peers.outdated.Swap(false) {
		clear(peers.look.logs)
	}
	peers.look.since = time.Now()
	return &peers.look
}

// forPeer is ledPartitions for a response.
func (l *lagLook) forPeer(ctx context.Context, topic *Topic, positions []group.Position) []lag.PartitionLook {
	seen := l.ledPartitions(ctx, topic, positions)
	for i := range seen {
		if o := &seen[i].Observation; o.NextTimestamp.Year() < 0 || o.NextTimestamp.Year() > 9999 {
			o.NextTimestamp = time.Time{} // producers choose it, and JSON cannot represent it
		}
	}
	return seen
}

// ClusterLag is Lag for the groups of all brokers that respond. It does not say which those are; /v1/lag does.
func (b *Broker) ClusterLag(ctx context.Context) lag.Snapshot {
	all := b.Lag()
	if b.options.Cluster == nil {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, lagSnapshotTimeout)
	defer cancel()
	others := slices.DeleteFunc(node.Unfenced(b.Image()), func(node int32) bool { return node == b.options.NodeID })
	snapshots, _ := b.calls.lagSnapshot.CallEach(ctx, others, nil)
	for _, node := range others {
		s := snapshots[node]
		all.Groups, all.LeftOut = append(all.Groups, s.Groups...), all.LeftOut+s.LeftOut
	}
	slices.SortStableFunc(all.Groups, func(x, y lag.GroupStanding) int { return cmp.Compare(x.Group, y.Group) })
	all.Groups = slices.CompactFunc(all.Groups, func(x, y lag.GroupStanding) bool { return x.Group == y.Group })
	return all
}

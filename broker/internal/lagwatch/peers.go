package lagwatch

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/group"
	"ringlog/group/lag"
	"ringlog/meta"
)

// lagQuery asks a leader where a group's committed offsets lie in its logs.
type lagQuery struct {
	Topic     [16]byte
	Positions []group.Position
}

// partitions observes a group's positions in one topic, each on its leader. Unreachable leaders are left out.
func (l *lagLook) partitions(ctx context.Context, topic *node.Topic, positions []group.Position) []lag.PartitionLook {
	w, seen := l.watch, l.ledPartitions(ctx, topic, positions)
	if !w.Clustered {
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
		remote, err := l.watch.calls.lagObserve.Call(ctx, leader, lagQuery{topic.ID, positions})
		l.unreachable[leader] = err != nil
		for _, look := range remote {
			look.Observation.At = w.now() // rates need this broker's monotonic clock
			seen = append(seen, look)
		}
	}
	slices.SortFunc(seen, func(x, y lag.PartitionLook) int { return cmp.Compare(x.Partition, y.Partition) })
	return seen
}

// ledPartitions observes the positions in the partitions that this broker leads.
func (l *lagLook) ledPartitions(ctx context.Context, topic *node.Topic, positions []group.Position) []lag.PartitionLook {
	seen := make([]lag.PartitionLook, 0, len(positions))
	for _, at := range positions {
		if log, err := l.watch.LeaderLog(topic, at.Partition, node.LeaderEpochAny); err == nil {
			observation := l.observe(ctx, topic, at.Partition, log, at.Offset)
			observation.CommittedAt = time.UnixMilli(at.CommitMillis)
			seen = append(seen, lag.PartitionLook{
				Partition: at.Partition, LossToldUntil: at.LossToldUntil, Observation: observation,
				OutOfRangeFetches: l.watch.OutOfRangeFetches.of(log.ID()), LogEnd: log.Frontiers().Next,
			})
		}
	}
	return seen
}

// serveObserve responds to another coordinator's lagQuery.
func (w *Watch) serveObserve(ctx context.Context, query lagQuery) ([]lag.PartitionLook, error) {
	topic, err := w.TopicByID(query.Topic)
	if err != nil {
		return nil, err
	}
	look := w.lockPeerLook()
	defer w.forPeers.Unlock()
	return look.forPeer(ctx, topic, query.Positions), nil
}

// lockPeerLook returns the look that serves other coordinators. The caller unlocks forPeers.
func (w *Watch) lockPeerLook() *lagLook {
	peers := &w.forPeers
	peers.Lock()
	if time.Since(peers.began) >= w.Interval {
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
func (l *lagLook) forPeer(ctx context.Context, topic *node.Topic, positions []group.Position) []lag.PartitionLook {
	seen := l.ledPartitions(ctx, topic, positions)
	for i := range seen {
		if o := &seen[i].Observation; o.NextTimestamp.Year() < 0 || o.NextTimestamp.Year() > 9999 {
			o.NextTimestamp = time.Time{} // producers choose it, and JSON cannot represent it
		}
	}
	return seen
}

// lagPrefetchBatch is how many positions one call has. A leader pauses while it observes them, and serves one call at a time.
const lagPrefetchBatch = 128

// lagPosition is a group's position in any topic.
type lagPosition struct {
	Topic [16]byte
	group.Position
}

// prefetch observes the changed positions of many groups with few calls, for lagLook.partitions. It includes up to
// uncommittedMax positions without a commit. What it misses is requested group by group.
func (l *lagLook) prefetch(ctx context.Context, groups []group.GroupPositions, uncommittedMax int) {
	l.prefetched = map[lagPosition]*lag.PartitionLook{}
	byLeader := map[int32][]lagPosition{}
	var local []lagPosition
	for i := range groups {
		g := &groups[i]
		uncommittedMax -= l.uncommitted(g)
		for j := range g.Topics {
			topic, positions := l.topic(&g.Topics[j]), g.Topics[j].Partitions
			if topic == nil {
				continue
			}
			if uncommittedMax >= 0 {
				positions = allPositions(positions, len(topic.Partitions))
			}
			if _, unchanged := l.version(ctx, g.GroupID, topic, positions); unchanged {
				continue
			}
			for _, at := range positions {
				if leader, remote := l.remoteLeader(topic, at.Partition); remote && l.watch.Clustered {
					byLeader[leader] = append(byLeader[leader], lagPosition{topic.ID, at})
				} else {
					local = append(local, lagPosition{topic.ID, at})
				}
			}
		}
	}
	for leader, positions := range byLeader {
		for batch := range slices.Chunk(positions, lagPrefetchBatch) {
			if err := l.prefetchFrom(ctx, leader, batch); err != nil {
				l.unreachable[leader] = errors.Is(err, context.DeadlineExceeded)
				break
			}
		}
	}
	l.load(ctx, local)
}

// remoteLeader returns the leader of a partition if that is another broker, and has not failed in this round.
func (l *lagLook) remoteLeader(topic *node.Topic, partition int32) (leader int32, ok bool) {
	p, ok := topic.Partition(partition)
	if !ok {
		return meta.NoLeader, false
	}
	return p.Leader, p.Leader != l.watch.NodeID && p.Leader != meta.NoLeader && !l.unreachable[p.Leader]
}

func (l *lagLook) prefetchFrom(ctx context.Context, leader int32, positions []lagPosition) error {
	seen, err := l.watch.calls.lagObserveMany.Call(ctx, leader, positions)
	for i, look := range seen[:min(len(seen), len(positions))] {
		if look != nil {
			look.Observation.At = l.watch.now() // rates need this broker's monotonic clock
			l.prefetched[positions[i]] = look
		}
	}
	return err
}

// serveObserveMany returns one observation for each position, nil where this broker does not lead.
func (w *Watch) serveObserveMany(ctx context.Context, positions []lagPosition) ([]*lag.PartitionLook, error) {
	ctx, cancel := context.WithTimeout(ctx, rpc.LagObserveMany.Timeout*3/5) // a partial response must arrive in time
	defer cancel()
	look := w.lockPeerLook()
	defer w.forPeers.Unlock()
	look.load(ctx, positions)
	seen := make([]*lag.PartitionLook, len(positions))
	for i, at := range positions {
		if topic, err := w.TopicByID(at.Topic); err == nil {
			if one := look.forPeer(ctx, topic, []group.Position{at.Position}); len(one) > 0 {
				seen[i] = &one[0]
			}
		}
	}
	return seen, nil
}

// The response to rpc.LagVersions is the leader's count of evictions, and then an id and a hash for each topic in
// which it leads a partition. Numbers have 8 bytes and are big-endian.
const topicVersionBytes = 16 + 8

// leaderVersions tells a coordinator which of a leader's topics have changed since the last round.
type leaderVersions struct {
	evictions uint64
	topics    map[meta.TopicID]uint64
}

// mix adds values to a hash that is the same in every process.
func mix(hash uint64, values ...int64) uint64 {
	for _, value := range values {
		hash = (hash + 1 ^ uint64(value)) * 0x9e3779b97f4a7c15
		hash ^= hash >> 32
	}
	return hash
}

// encodeLagVersions returns the response to rpc.LagVersions.
func (w *Watch) encodeLagVersions() []byte {
	if w.RealEngine == nil {
		return nil
	}
	body := binary.BigEndian.AppendUint64(nil, uint64(w.RealEngine.Metrics().Evictions))
	for topic := range w.Topics() {
		if hash := w.hashLedLogs(topic); hash != 0 {
			body = binary.BigEndian.AppendUint64(append(body, topic.ID[:]...), hash)
		}
	}
	return body
}

// hashLedLogs covers all that lagLook.observe reads of a topic. It returns 0 if this broker leads none of it, or if it has
// remote segments, whose descriptions are loaded in the background.
func (w *Watch) hashLedLogs(topic *node.Topic) (hash uint64) {
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		if p.Leader != w.NodeID {
			continue
		}
		log, err := w.LeaderLog(topic, p.ID, node.LeaderEpochAny)
		if err != nil || !w.RemoteLog(topic, p.ID).Empty() {
			return 0
		}
		frontiers := log.Frontiers()
		hash = mix(hash, int64(p.ID), int64(p.LeaderEpoch), frontiers.Start, frontiers.HighWatermark, frontiers.Stable, log.Usage().StoredBytes)
	}
	if config := &topic.Config; hash != 0 && config.Delete {
		if hash = mix(hash, config.Keep().RetentionMillis, config.RetentionBytes); config.RetentionByRecord {
			hash = mix(hash, 1)
		}
	}
	return hash
}

// serveVersions responds to a coordinator, whose next observations must not be older than the response.
func (w *Watch) serveVersions(context.Context, rpc.Raw) (rpc.Raw, error) {
	defer w.forPeers.outdated.Store(true)
	return w.encodeLagVersions(), nil
}

// versionsOf asks a leader once per round. One that fails has no versions.
func (l *lagLook) versionsOf(ctx context.Context, leader int32) leaderVersions {
	versions, asked := l.versions[leader]
	if asked {
		return versions
	}
	var body []byte
	if w := l.watch; leader == w.NodeID {
		body = w.encodeLagVersions()
	} else if !l.unreachable[leader] {
		var err error
		body, err = w.calls.lagVersions.Call(ctx, leader, nil)
		l.unreachable[leader] = errors.Is(err, context.DeadlineExceeded)
	}
	if len(body)%topicVersionBytes == 8 {
		versions = leaderVersions{binary.BigEndian.Uint64(body), make(map[meta.TopicID]uint64, len(body)/topicVersionBytes)}
		for entry := range slices.Chunk(body[8:], topicVersionBytes) {
			versions.topics[meta.TopicID(entry)] = binary.BigEndian.Uint64(entry[16:])
		}
	}
	l.versions[leader] = versions
	return versions
}

// version returns the version of a group's positions in a topic, and whether the monitor has observed them at it.
func (l *lagLook) version(ctx context.Context, groupID string, topic *node.Topic, positions []group.Position) (v lag.Version, unchanged bool) {
	if l.versions == nil {
		return v, false
	}
	known := true
	for _, at := range positions {
		p, ok := topic.Partition(at.Partition)
		if !ok {
			known = false
			continue
		}
		leader := l.versionsOf(ctx, p.Leader) // for all leaders: their versions precede their observations
		hash := leader.topics[topic.ID]
		known = known && hash != 0
		v.State, v.Evictions = mix(v.State, int64(hash), int64(at.Partition), at.Offset, at.CommitMillis, at.LossToldUntil), v.Evictions+leader.evictions
	}
	if !known {
		return lag.Version{}, false
	}
	return v, l.watch.monitor.Unchanged(groupID, topic.Name, topic.ID, v) // only this goroutine changes the monitor
}

package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/cluster/rpc"
	"ringlog/lag"
	"ringlog/meta"
)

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
func (b *Broker) encodeLagVersions() []byte {
	store, ok := b.engine.(interface{ Metrics() engine.Metrics })
	if !ok {
		return nil
	}
	body := binary.BigEndian.AppendUint64(nil, uint64(store.Metrics().Evictions))
	for topic := range b.Topics() {
		if hash := b.hashLedLogs(topic); hash != 0 {
			body = binary.BigEndian.AppendUint64(append(body, topic.ID[:]...), hash)
		}
	}
	return body
}

// hashLedLogs covers all that lagLook.observe reads of a topic. It returns 0 if this broker leads none of it, or if it has
// remote segments, whose descriptions are loaded in the background.
func (b *Broker) hashLedLogs(topic *Topic) (hash uint64) {
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		if p.Leader != b.options.NodeID {
			continue
		}
		log, err := b.leaderLog(topic, p.ID, LeaderEpochAny)
		if err != nil || !b.node.RemoteLog(topic.local(), p.ID).Empty() {
			return 0
		}
		frontiers := log.Frontiers()
		hash = mix(hash, int64(p.ID), int64(p.LeaderEpoch), frontiers.Start, frontiers.HighWatermark, log.Usage().StoredBytes)
	}
	if config := &topic.Config; hash != 0 && config.Delete {
		if hash = mix(hash, config.Keep().RetentionMillis, config.RetentionBytes); config.RetentionByRecord {
			hash = mix(hash, 1)
		}
	}
	return hash
}

// serveVersions responds to a coordinator, whose next observations must not be older than the response.
func (w *lagWatch) serveVersions(context.Context, rpc.Raw) (rpc.Raw, error) {
	defer w.forPeers.outdated.Store(true)
	return w.broker.encodeLagVersions(), nil
}

// versionsOf asks a leader once per round. One that fails, or runs release 50a6603, has no versions.
func (l *lagLook) versionsOf(ctx context.Context, leader int32) leaderVersions {
	versions, asked := l.versions[leader]
	if asked {
		return versions
	}
	var body []byte
	if b := l.broker; leader == b.options.NodeID {
		body = b.encodeLagVersions()
	} else if !l.unreachable[leader] {
		var err error
		body, err = b.calls.lagVersions.Call(ctx, leader, nil)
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
func (l *lagLook) version(ctx context.Context, groupID string, topic *Topic, positions []group.Position) (v lag.Version, unchanged bool) {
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
	return v, l.broker.lag.monitor.Unchanged(groupID, topic.Name, topic.ID, v) // only this goroutine changes the monitor
}

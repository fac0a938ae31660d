package broker

import (
	"context"
	"maps"
	"slices"

	"ringlog/internal/tier"
)

const methodTierStatus = "tier-status"

// TierStatus describes the partitions of a tiered topic, asking their leaders. It returns none for other topics.
func (b *Broker) TierStatus(ctx context.Context, name string) []tier.Status {
	rows, byLeader := b.localTierStatus([]byte(name)), map[int32][]int{}
	for i := range rows {
		if leader := rows[i].Leader; leader != b.options.NodeID && leader >= 0 && b.options.Cluster != nil {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	for leader, theirs := range callPeers[[]tier.Status](ctx, b, slices.Collect(maps.Keys(byLeader)), methodTierStatus, []byte(name)) {
		if len(theirs) == len(rows) {
			for _, i := range byLeader[leader] {
				rows[i] = theirs[i]
			}
		}
	}
	return rows
}

func (b *Broker) localTierStatus(name []byte) (rows []tier.Status) {
	topic, err := b.Topic(name)
	if err != nil || !topic.Config.Tier.Enabled {
		return nil
	}
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		remote := b.remoteLog(topic, p.ID)
		row := tier.Status{
			Topic: topic.Name, Partition: p.ID, Leader: p.Leader, LocalStart: -1, LocalBytes: -1, BacklogBytes: -1, Error: "the leader is unavailable",
			RemoteStart: remote.Start, RemoteEnd: max(remote.Start, remote.End), RemoteSegments: remote.Segments, RemoteBytes: remote.Bytes,
		}
		if log, err := b.leaderLog(topic, p.ID, LeaderEpochAny); err == nil {
			row.LocalStart, row.LocalBytes, row.Error = log.Frontiers().Start, log.Usage().StoredBytes, ""
			if err = errNoRemoteStore; b.tier != nil {
				row.BacklogBytes, err = b.tier.Backlog(topic.ID, p)
			}
			if err != nil {
				row.Error = err.Error()
			}
		}
		rows = append(rows, row)
	}
	return rows
}

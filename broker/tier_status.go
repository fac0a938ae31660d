package broker

import (
	"context"
	"fmt"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/tier"
	"ringlog/meta"
)

// TierStatus describes the partitions of a tiered topic, asking their replicas. It returns none for other topics.
func (b *Broker) TierStatus(ctx context.Context, name string) []tier.Status {
	rows := b.localTierStatus([]byte(name))
	topic, exists := b.Image().Topic(name)
	if !exists || len(topic.Partitions) != len(rows) || b.options.Cluster == nil {
		return rows
	}
	replicas := slices.DeleteFunc(node.Unfenced(b.Image()), func(node int32) bool {
		return node == b.options.NodeID || !slices.ContainsFunc(topic.Partitions, func(p meta.Partition) bool { return slices.Contains(p.Replicas, node) })
	})
	responses, _ := b.calls.tierStatus.CallEach(ctx, replicas, rpc.Raw(name))
	for _, node := range replicas {
		if theirs := responses[node]; len(theirs) == len(rows) {
			for i := range rows {
				mismatch := append(rows[i].StoreMismatch, theirs[i].StoreMismatch...)
				if topic.Partitions[i].Leader == node {
					rows[i] = theirs[i]
				}
				rows[i].StoreMismatch = mismatch
			}
		}
	}
	return rows
}

// TierHeld describes the objects that are exempt from deletion, and where the store is.
func (b *Broker) TierHeld(ctx context.Context) (tier.Held, error) {
	if b.tier == nil {
		return tier.Held{Reasons: []string{}, Segments: []tier.HeldSegment{}}, nil
	}
	held, err := b.tier.Held(ctx)
	config := remoteConfig(b.options.Defaults)
	held.URL, held.Endpoint, held.Region = config.URL, config.Endpoint, config.Region
	return held, err
}

func (b *Broker) localTierStatus(name []byte) (rows []tier.Status) {
	topic, err := b.Topic(name)
	if err != nil || !topic.Config.Tier.Enabled {
		return nil
	}
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		remote := b.node.RemoteLog(topic.local(), p.ID)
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
		if b.tier != nil && slices.Contains(p.Replicas, b.options.NodeID) {
			if err := b.tier.Mismatch(); err != nil {
				row.StoreMismatch = []string{fmt.Sprintf("broker %d: %v", b.options.NodeID, err)}
			}
		}
		rows = append(rows, row)
	}
	return rows
}

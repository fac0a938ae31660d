package tiering

import (
	"context"
	"fmt"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/broker/tier"
	"ringlog/cluster/rpc"
	"ringlog/meta"
)

// Status describes the partitions of a tiered topic, asking their replicas. It returns none for other topics.
func (s *Service) Status(ctx context.Context, name string) []tier.Status {
	rows := s.localTierStatus([]byte(name))
	topic, exists := s.Image().Topic(name)
	if !exists || len(topic.Partitions) != len(rows) || !s.Clustered {
		return rows
	}
	replicas := slices.DeleteFunc(node.Unfenced(s.Image()), func(node int32) bool {
		return node == s.NodeID || !slices.ContainsFunc(topic.Partitions, func(p meta.Partition) bool { return slices.Contains(p.Replicas, node) })
	})
	responses, _ := s.tierStatus.CallEach(ctx, replicas, rpc.Raw(name))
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

// Held describes the objects that are exempt from deletion, and where the store is.
func (s *Service) Held(ctx context.Context) (tier.Held, error) {
	if s.Tier == nil {
		return tier.Held{Reasons: []string{}, Segments: []tier.HeldSegment{}}, nil
	}
	held, err := s.Tier.Held(ctx)
	config := remoteConfig(s.options.Defaults)
	held.URL, held.Endpoint, held.Region = config.URL, config.Endpoint, config.Region
	return held, err
}

func (s *Service) localTierStatus(name []byte) (rows []tier.Status) {
	topic, err := s.Topic(name)
	if err != nil || !topic.Config.Tier.Enabled {
		return nil
	}
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		remote := s.RemoteLog(topic, p.ID)
		row := tier.Status{
			Topic: topic.Name, Partition: p.ID, Leader: p.Leader, LocalStart: -1, LocalBytes: -1, BacklogBytes: -1, Error: "the leader is unavailable",
			RemoteStart: remote.Start, RemoteEnd: max(remote.Start, remote.End), RemoteSegments: remote.Segments, RemoteBytes: remote.Bytes,
		}
		if log, err := s.LeaderLog(topic, p.ID, node.LeaderEpochAny); err == nil {
			row.LocalStart, row.LocalBytes, row.Error = log.Frontiers().Start, log.Usage().StoredBytes, ""
			if err = ErrNoRemoteStore; s.Tier != nil {
				row.BacklogBytes, err = s.Tier.Backlog(topic.ID, p)
			}
			if err != nil {
				row.Error = err.Error()
			}
		}
		if s.Tier != nil && slices.Contains(p.Replicas, s.NodeID) {
			if err := s.Tier.Mismatch(); err != nil {
				row.StoreMismatch = []string{fmt.Sprintf("broker %d: %v", s.NodeID, err)}
			}
		}
		rows = append(rows, row)
	}
	return rows
}

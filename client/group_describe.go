package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	wire "ringlog/internal/nativewire"
)

// ErrUnknownGroup means that there is no group of that name.
var ErrUnknownGroup = errors.New("unknown group")

// GroupInfo describes a consumer group.
type GroupInfo struct {
	// Type is "consumer" (KIP-848, which this client uses), "classic" or "streams". A group that has never had
	// members is "classic".
	Type string
	// State is Kafka's name for it, such as "Empty", "Reconciling" or "Stable".
	State   string
	Members []GroupMember
	// Partitions are all those of the topics in which the group has an offset or a subscriber, sorted.
	Partitions []GroupPartition
}

// GroupMember is a member of a group.
type GroupMember struct {
	ID string
	// InstanceID is empty unless the member is static.
	InstanceID string
	ClientID   string
	Host       string
	// Assigned is sorted.
	Assigned []TopicPartition
}

// GroupPartition is a group's progress in one partition.
type GroupPartition struct {
	TopicPartition
	// Member is the ID of the member to which it is assigned, or empty.
	Member string
	// Committed is -1 if the group has no offset here. An offset counts once its transaction has committed.
	Committed int64
	// Start is the oldest retained offset, and End the high watermark. Each is -1 if the leader did not respond.
	Start, End int64
	// Lag is the number of retained offsets from Committed on, or all of them if there is no commit. It is -1 if Start
	// or End is.
	Lag int64
}

// String returns the partition with its offsets.
func (p GroupPartition) String() string {
	return fmt.Sprintf("%s: committed %d, end %d, lag %d", p.TopicPartition, p.Committed, p.End, p.Lag)
}

// Lag is the total lag of the partitions in which it is known.
func (g GroupInfo) Lag() (total int64) {
	for _, p := range g.Partitions {
		total += max(p.Lag, 0)
	}
	return total
}

// DescribeGroup returns a group's state, members, offsets and lag. The error is ErrUnknownGroup if there is no such
// group. If some partition leaders fail, it returns the description together with the error.
func (c *Client) DescribeGroup(ctx context.Context, group string) (GroupInfo, error) {
	described, err := c.fetchGroup(ctx, &coordinator{client: c, conns: c.conns, group: group})
	if err == nil && described.Type == "" {
		err = ErrUnknownGroup
	}
	var info GroupInfo
	if err == nil {
		info, err = c.groupInfo(ctx, described)
	}
	if err != nil {
		return info, fmt.Errorf("group %.300q: %w", group, err)
	}
	return info, nil
}

// fetchGroup returns the coordinator's description, once the client's metadata is as recent as it.
func (c *Client) fetchGroup(ctx context.Context, from *coordinator) (*wire.Group, error) {
	if from.group == "" || len(from.group) > wire.StringBytesMax {
		return nil, fmt.Errorf("%w: the name of a group must have 1 to %d bytes", ErrInvalidRequest, wire.StringBytesMax)
	}
	described := new(wire.Group)
	err := c.retry(ctx, func(ctx context.Context) error {
		return from.call(ctx, wire.KindDescribeGroup, &wire.DescribeGroup{Group: from.group}, described)
	})
	if err != nil {
		return nil, explainUnsupported(err)
	}
	if described.Type == "share" {
		return nil, fmt.Errorf("%w: it is a queue, not a consumer group; use `ringlog queue`", ErrInvalidRequest)
	}
	return described, c.retry(ctx, func(ctx context.Context) error {
		err := c.metadata.refreshFrom(ctx, "")
		if err == nil && c.metadata.current.Load().index < described.Index {
			return fmt.Errorf("%w: %s has outdated metadata", ErrUnavailable, c.metadata.source())
		}
		return err
	})
}

// groupInfo adds the bounds of the logs, and leaves out the topics that have been deleted since.
func (c *Client) groupInfo(ctx context.Context, described *wire.Group) (GroupInfo, error) {
	info := GroupInfo{Type: described.Type, State: described.State}
	names, owners := map[[16]byte]string{}, map[TopicPartition]string{}
	for _, t := range described.Topics {
		names[t.ID] = t.Name
	}
	for _, m := range described.Members {
		member := GroupMember{ID: m.ID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.Host}
		for _, p := range m.Assigned {
			if name, exists := names[p.Topic]; exists {
				partition := TopicPartition{name, p.Number}
				member.Assigned, owners[partition] = append(member.Assigned, partition), m.ID
			}
		}
		slices.SortFunc(member.Assigned, func(a, b TopicPartition) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		info.Members = append(info.Members, member)
	}
	var logs []logBounds
	for _, t := range described.Topics {
		if _, err := c.topic(ctx, t.Name); err != nil && !errors.Is(err, ErrUnknownTopic) {
			return GroupInfo{}, err
		}
		for i, committed := range t.Committed {
			partition := TopicPartition{t.Name, int32(i)}
			info.Partitions = append(info.Partitions, GroupPartition{partition, owners[partition], committed, -1, -1, -1})
			logs = append(logs, newLogBounds(&wire.Topic{Name: t.Name, ID: t.ID}, int32(i)))
		}
	}
	err := c.resolveBounds(ctx, logs)
	deleted := func(t wire.GroupTopic) bool { return c.metadata.current.Load().topicByID(t.ID) == nil }
	if errors.Is(err, ErrUnknownTopic) && slices.ContainsFunc(described.Topics, deleted) {
		described.Topics = slices.DeleteFunc(described.Topics, deleted)
		return c.groupInfo(ctx, described)
	}
	for i, log := range logs {
		p := &info.Partitions[i]
		if p.Start, p.End = log.offsets(); p.Start >= 0 && p.End >= 0 {
			p.Lag = max(p.End-max(p.Committed, p.Start), 0)
		}
	}
	return info, err
}

package clusterview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/lag"
)

const (
	// lagDetailTimeout replaces gatherTimeout for all partitions of all groups, which can be tens of megabytes.
	lagDetailTimeout = 4 * time.Second
	// A result is cached in proportion to its cost.
	lagLifetimePerGroup = time.Millisecond / 2
	lagLifetimePerRow   = time.Millisecond / 8
	lagLifetimeMax      = 3 * time.Second
)

// lagSelection names a part of the lag. The zero value selects all groups, without partitions.
type lagSelection struct {
	OneGroup       bool
	Group          []byte
	Topic          string // if set, only Partition of this topic
	Partition      int32
	WithPartitions bool
}

func (s lagSelection) keeps(group string, reads func(topic string) bool) bool {
	return (!s.OneGroup || group == string(s.Group)) && (s.Topic == "" || reads(s.Topic))
}

// narrow removes what is not selected.
func (s lagSelection) narrow(snapshot *lag.Snapshot) {
	snapshot.Groups = slices.DeleteFunc(snapshot.Groups, func(g lag.GroupStanding) bool { return s.OneGroup && g.Group != string(s.Group) })
	for i := range snapshot.Groups {
		g := &snapshot.Groups[i]
		g.Topics = slices.DeleteFunc(g.Topics, func(t lag.TopicStanding) bool { return s.Topic != "" && t.Topic != s.Topic })
		for j := range g.Topics {
			if t := &g.Topics[j]; !s.WithPartitions {
				t.Partitions = nil
			} else if s.Topic != "" {
				t.Partitions = slices.DeleteFunc(t.Partitions, func(p lag.Standing) bool { return p.Partition != s.Partition })
			}
		}
	}
}

// lagReport is one broker's part of the lag.
type lagReport struct {
	lag.Snapshot
	// BinaryIDs has the group ids that JSON cannot represent, by index in Groups.
	BinaryIDs map[int][]byte
}

func (v *View) serveLag(_ context.Context, selection lagSelection) (lagReport, error) {
	report := lagReport{v.broker().LagWatch().Select(selection.keeps), map[int][]byte{}}
	selection.narrow(&report.Snapshot)
	for i := range report.Groups {
		if id := report.Groups[i].Group; !utf8.ValidString(id) {
			report.BinaryIDs[i] = []byte(id)
		}
	}
	return report, nil
}

func (v *View) askLag(ctx context.Context, node int32, selection lagSelection) (lag.Snapshot, error) {
	report, err := v.lag.stub.Call(ctx, node, selection)
	for i := range report.Groups {
		if id, binary := report.BinaryIDs[i]; binary {
			report.Groups[i] = report.Groups[i].Renamed(string(id))
		}
	}
	return report.Snapshot, err
}

func (v *View) selectLag(ctx context.Context, selection lagSelection, timeout time.Duration) (lag.Snapshot, []Missing) {
	return cached(ctx, &v.cache, v.lag.key(selection), func(ctx context.Context) (lag.Snapshot, []Missing, time.Duration) {
		snapshots, missing := gather(ctx, v, timeout, func(ctx context.Context, node int32) (lag.Snapshot, error) { return v.askLag(ctx, node, selection) })
		all := mergeLag(snapshots)
		return all, missing, lagLifetime(all)
	})
}

// lagLifetime lets the pages of one report share a result, also if it has few groups with many partitions.
func lagLifetime(s lag.Snapshot) time.Duration {
	lifetime := time.Duration(len(s.Groups)) * lagLifetimePerGroup
	for i := range s.Groups {
		for _, t := range s.Groups[i].Topics {
			lifetime += time.Duration(len(t.Partitions)) * lagLifetimePerRow
		}
	}
	return min(lifetime, lagLifetimeMax)
}

// mergeLag takes the newer sample of a group that has moved between coordinators.
func mergeLag(snapshots map[int32]lag.Snapshot) (all lag.Snapshot) {
	for _, s := range snapshots {
		all.Groups, all.LeftOut = append(all.Groups, s.Groups...), all.LeftOut+s.LeftOut
	}
	slices.SortFunc(all.Groups, func(a, b lag.GroupStanding) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), b.SeenAt.Compare(a.SeenAt))
	})
	all.Groups = slices.CompactFunc(all.Groups, func(a, b lag.GroupStanding) bool { return a.Group == b.Group })
	return all
}

// Lag returns all groups by id, with totals per topic and no partitions.
func (v *View) Lag(ctx context.Context) (lag.Snapshot, []Missing) {
	return v.selectLag(ctx, lagSelection{}, gatherTimeout)
}

// LagDetail is Lag with partitions.
func (v *View) LagDetail(ctx context.Context) (lag.Snapshot, []Missing) {
	return v.selectLag(ctx, lagSelection{WithPartitions: true}, lagDetailTimeout)
}

// GroupLag returns one group with its partitions, or nil if no broker has sampled it.
func (v *View) GroupLag(ctx context.Context, group string) (*lag.GroupStanding, []Missing) {
	snapshot, missing := v.selectLag(ctx, lagSelection{OneGroup: true, Group: []byte(group), WithPartitions: true}, gatherTimeout)
	if len(snapshot.Groups) == 0 {
		return nil, missing
	}
	return &snapshot.Groups[0], missing
}

// PartitionLag returns the position of every group in one partition, by group id.
func (v *View) PartitionLag(ctx context.Context, topic string, partition int32) (positions []lag.Standing, missing []Missing) {
	if topic == "" {
		return nil, nil
	}
	snapshot, missing := v.selectLag(ctx, lagSelection{Topic: topic, Partition: partition, WithPartitions: true}, gatherTimeout)
	for i := range snapshot.Groups {
		for _, t := range snapshot.Groups[i].Topics {
			positions = append(positions, t.Partitions...)
		}
	}
	return positions, missing
}

// Rebalance is one rebalance of a group.
type Rebalance struct {
	At         time.Time `json:"at" about:"when it began"`
	Seconds    *float64  `json:"seconds" about:"duration of the join phase; null while in progress"`
	Cause      string    `json:"cause" about:"why"`
	Member     string    `json:"member,omitempty" about:"id of the member that triggered it"`
	Instance   string    `json:"instance,omitempty" about:"its group.instance.id"`
	Client     string    `json:"client,omitempty" about:"its client.id"`
	Reason     string    `json:"reason,omitempty" about:"reason given by the client (KIP-800)"`
	Generation int32     `json:"generation" about:"resulting generation or group epoch"`
	Members    int       `json:"members" about:"members after the rebalance"`
	Overrun    int       `json:"overrun,omitempty" about:"members removed because they did not rejoin in time"`
}

type rebalancesReport struct {
	Found      bool
	Rebalances []Rebalance
}

// Rebalances returns a group's recent rebalances from its coordinator, newest first.
func (v *View) Rebalances(ctx context.Context, groupID string) ([]Rebalance, error) {
	node, hasTopic := v.broker().CoordinatorNode(groupID)
	if !hasTopic {
		return nil, group.ErrGroupNotFound
	}
	if node < 0 {
		return nil, fmt.Errorf("%w: the group's offsets partition has no leader", broker.ErrNotCoordinator)
	}
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	report, err := v.rebalances.On(ctx, node, []byte(groupID))
	if err == nil && !report.Found {
		err = group.ErrGroupNotFound
	}
	return report.Rebalances, err
}

func (v *View) serveRebalances(ctx context.Context, id []byte) (rebalancesReport, error) {
	history, err := broker.AskGroup[*group.RebalanceHistory](ctx, v.broker(), string(id), &group.Rebalances{GroupID: string(id)})
	if err == nil {
		err = history.Err
	}
	if errors.Is(err, group.ErrGroupNotFound) {
		return rebalancesReport{}, nil
	} else if err != nil {
		return rebalancesReport{}, err
	}
	report := rebalancesReport{Found: true, Rebalances: []Rebalance{}}
	for _, one := range slices.Backward(history.Rebalances) {
		r := Rebalance{
			At: time.UnixMilli(one.StartedMillis).UTC(), Cause: one.Cause.String(), Member: one.MemberID, Instance: one.InstanceID, Client: one.ClientID,
			Reason: one.Reason, Generation: one.Generation, Members: one.Members, Overrun: one.Overrun,
		}
		if one.EndedMillis > 0 {
			r.Seconds = new(float64(one.EndedMillis-one.StartedMillis) / 1000)
		}
		report.Rebalances = append(report.Rebalances, r)
	}
	return report, nil
}

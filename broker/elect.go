package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"ringlog/broker/internal/lagwatch"
	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/group"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// uncleanInterval is the least time between the controller's checks for partitions with unclean.leader.election.enable.
	uncleanInterval = time.Second
)

// ErrNoLiveReplica is returned by an unclean election when no replica of the partition responds.
var ErrNoLiveReplica = errors.New("broker: no replica of the partition is available")

// ElectPreferred makes each partition's first replica its leader, and returns one error per partition.
func (b *Broker) ElectPreferred(ctx context.Context, names []PartitionName) []error {
	image, errs := b.Image(), make([]error, len(names))
	var items []rpc.HandoverItem
	var places []int // of each item, its place in errs
	for i, name := range names {
		switch topic, p, err := node.FindPartition(image, name.Topic, name.Partition); {
		case err != nil:
			errs[i] = err
		case p.Leader == p.Replicas[0]:
			errs[i] = meta.ErrElectionNotNeeded
		case !slices.Contains(p.ISR, p.Replicas[0]):
			errs[i] = fmt.Errorf("%w: broker %d is down or not in sync", meta.ErrIneligibleReplica, p.Replicas[0])
		case image.ReachesFewer(p, p.Replicas[0]):
			errs[i] = fmt.Errorf("%w: other replicas cannot connect to broker %d", meta.ErrIneligibleReplica, p.Replicas[0])
		default:
			item := rpc.HandoverItem{Topic: topic.ID, Partition: p.ID, LeaderEpoch: p.LeaderEpoch, Candidates: []int32{p.Replicas[0]}}
			items, places = append(items, item), append(places, i)
		}
	}
	for n, err := range b.handOver(ctx, image, items) {
		errs[places[n]] = err
	}
	return errs
}

// electUnclean gives each leaderless partition to the live replica with the most complete log, and keeps the leader
// of a disputed one. For each partition it returns an error, or a sentence on what may have been lost.
func (b *Broker) electUnclean(ctx context.Context, names []PartitionName) (losses []string, errs []error) {
	image := b.Image()
	losses, errs = make([]string, len(names)), make([]error, len(names))
	survivors, silent := b.survey(ctx, image, slices.DeleteFunc(slices.Clone(names), func(name PartitionName) bool {
		_, p, err := node.FindPartition(image, name.Topic, name.Partition)
		return err != nil || p.Leader != meta.NoLeader && !p.Disputed()
	}))
	var command meta.ElectLeaders
	for i, name := range names {
		switch topic, p, err := node.FindPartition(image, name.Topic, name.Partition); {
		case err != nil:
			errs[i] = err
		case p.Leader != meta.NoLeader && p.Disputed():
			survivors[name] = disputedLoss(p, survivors[name].Groups)
			command.Elections = append(command.Elections, meta.Election{Topic: topic.ID, Partition: p.ID, Leader: p.Leader, Unclean: true})
		case p.Leader != meta.NoLeader:
			errs[i] = meta.ErrElectionNotNeeded
		case awaitedReplica(image, p, silent) != nil:
			errs[i] = awaitedReplica(image, p, silent)
		case !survivors[name].HasLog:
			errs[i] = ErrNoLiveReplica
		default:
			command.Elections = append(command.Elections, meta.Election{Topic: topic.ID, Partition: p.ID, Leader: survivors[name].Broker, Unclean: true})
		}
	}
	b.proposeRemaining(ctx, command.At(image), errs)
	for i, name := range names {
		if s := survivors[name]; errs[i] == nil {
			slices.Sort(s.Groups)
			losses[i] = s.loss()
			b.log.Error("unclean leader election: acknowledged records may be lost", "topic", name.Topic, "partition", name.Partition,
				"leader", s.Broker, "from", s.Committed, "end", s.End, "groups", fmt.Sprintf("%q", s.Groups))
		}
	}
	return losses, errs
}

// disputedLoss describes what the disputing followers of a partition will give up.
func disputedLoss(p *meta.Partition, groups []string) survivor {
	s := survivor{Broker: p.Leader, Committed: math.MaxInt64, Groups: groups}
	for _, d := range p.Disputes {
		s.Committed, s.End = min(s.Committed, d.From), max(s.End, d.To)
	}
	return s
}

// survivor is what a broker has of a leaderless partition.
type survivor struct {
	PartitionName
	Broker int32
	HasLog bool
	Epoch  int32
	// Records between Committed and End may differ from those that the lost leader committed.
	Committed, End int64
	Groups         []string // with a committed offset in the partition
	// Empty marks a log that has never had records, or replaces a lost one and has none yet.
	Empty bool `json:",omitempty"`
	// Unreadable counts the quarantined offsets.
	Unreadable int64 `json:",omitempty"`
	// Unusable lists the brokers whose log was created but cannot be used.
	Unusable []int32 `json:",omitempty"`
}

// moreComplete reports whether electing s loses less than electing other. A higher epoch does not make up for
// committed records, because its leader may have come from an older copy.
func (s survivor) moreComplete(other survivor) bool {
	switch ahead, behind := s.Committed > other.End, other.Committed > s.End; {
	case s.Empty != other.Empty:
		return other.Empty
	case ahead != behind:
		return ahead
	}
	return cmp.Or(cmp.Compare(s.Epoch, other.Epoch), cmp.Compare(s.End, other.End), cmp.Compare(other.Unreadable, s.Unreadable)) > 0
}

// loss describes the outcome of electing s.
func (s survivor) loss() string {
	text := fmt.Sprintf("broker %d leads; records from offset %d on may be lost; affected groups: %q", s.Broker, s.Committed, s.Groups)
	if s.Empty {
		text += "; its log is empty"
	}
	if len(s.Unusable) > 0 {
		text += fmt.Sprintf("; the logs on brokers %v cannot be opened and were not considered", s.Unusable)
	}
	return text
}

// survey asks all live brokers, and returns each partition's best replica together with the groups of those that
// responded. silent has the error of each other broker.
func (b *Broker) survey(ctx context.Context, image *meta.Image, names []PartitionName) (bests map[PartitionName]survivor, silent map[int32]error) {
	var all []survivor
	if len(names) > 0 && b.options.Cluster != nil {
		nodes := node.Unfenced(image)
		var responses map[int32][]survivor
		responses, silent = b.calls.survivors.CallEach(ctx, nodes, names)
		for _, node := range nodes {
			all = append(all, responses[node]...)
		}
	}
	return bestSurvivors(all), silent
}

// awaitedReplica returns an error if a silent broker may have the best log.
func awaitedReplica(image *meta.Image, p *meta.Partition, silent map[int32]error) error {
	for _, id := range p.Replicas {
		if err := silent[id]; err != nil && !image.OnOfflineDisk(p, id) {
			text := fmt.Sprintf("broker %d has a replica but does not respond: %v; restore the connection to it or stop it, and repeat the election", id, err)
			return leaderFaultError{text, ErrNoLiveReplica}
		}
	}
	return nil
}

func bestSurvivors(all []survivor) map[PartitionName]survivor {
	bests := make(map[PartitionName]survivor)
	for _, s := range all {
		best := bests[s.PartitionName]
		groups, unusable := append(best.Groups, s.Groups...), append(best.Unusable, s.Unusable...)
		if s.HasLog && (!best.HasLog || s.moreComplete(best)) {
			best = s
		}
		best.Groups, best.Unusable = groups, unusable
		bests[s.PartitionName] = best
	}
	return bests
}

func (b *Broker) serveSurvey(ctx context.Context, names []PartitionName) ([]survivor, error) {
	commits, found := b.commitsByPartition(ctx), make([]survivor, len(names))
	for i, name := range names {
		s := survivor{PartitionName: name, Broker: b.options.NodeID, Groups: commits[name].groups}
		if topic, err := b.Topic([]byte(name.Topic)); err == nil {
			b.describeLog(&s, topic)
		}
		found[i] = s
	}
	return found, nil
}

// describeLog fills in what s says about the local log.
func (b *Broker) describeLog(s *survivor, topic *Topic) {
	p, exists := topic.Topic.Partition(s.Partition)
	if !exists {
		return
	}
	replica, _ := p.Log(s.Broker)
	if s.Epoch, s.End, s.HasLog = b.LogEnd(topic.ID, s.Partition); !s.HasLog {
		if replica.Made {
			s.Unusable = []int32{s.Broker}
		}
		return
	}
	state := topic.LocalLog(s.Partition).State()
	s.Committed, s.Unreadable = state.HighWatermark, state.Unreadable
	if end := b.Image().RemoteEnd(topic.Topic, s.Partition); end > s.End {
		s.Committed = end // it would continue there
	}
	s.Empty = s.End == state.Start && (s.End == 0 || replica.Previous != meta.LogID{})
}

// partitionCommits are the groups that have committed in a partition, and their highest offset.
type partitionCommits struct {
	groups    []string
	offsetMax int64
}

// commitsByPartition covers the groups of this broker's loaded coordinators.
func (b *Broker) commitsByPartition(ctx context.Context) map[PartitionName]partitionCommits {
	ctx, cancel := context.WithTimeout(ctx, rpc.Survivors.Timeout/2)
	defer cancel()
	pages, _ := AskAllGroups[*group.PositionsPage](ctx, b, func() any { return &group.Positions{OffsetsMax: lagwatch.OffsetsMax} })
	commits := make(map[PartitionName]partitionCommits)
	for _, page := range pages {
		for _, g := range page.Groups {
			for _, topic := range g.Topics {
				for _, position := range topic.Partitions {
					name := PartitionName{topic.Topic, position.Partition}
					commits[name] = partitionCommits{append(commits[name].groups, g.GroupID), max(commits[name].offsetMax, position.Offset)}
				}
			}
		}
	}
	return commits
}

// electUncleanWhereEnabled applies unclean.leader.election.enable while this is the lead broker.
func (b *Broker) electUncleanWhereEnabled() {
	for ; b.closing.Err() == nil; pacing.Sleep(b.closing, uncleanInterval) {
		image := b.Image()
		if names := b.uncleanCandidates(image); len(names) > 0 {
			b.electUnclean(b.closing, names)
			continue
		}
		_ = b.node.Await(b.closing, func(now *meta.Image) bool { return now != image })
	}
}

func (b *Broker) uncleanCandidates(image *meta.Image) (names []PartitionName) {
	if image.LeadBroker() != b.options.NodeID {
		return nil
	}
	for topic, p := range image.Partitions() {
		if p.Leader == meta.NoLeader && !image.AwaitsSurvey(p) && slices.ContainsFunc(p.Replicas, image.Alive) && b.Defaults().Topic(topic).UncleanLeaderElection {
			names = append(names, PartitionName{topic.Name, p.ID})
		}
	}
	return names
}

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/meta"
)

const (
	groupsPerRequest  = 100
	offsetsPerRequest = 500
)

var errGroupMissing = errors.New("the source's response lacks the group")

// committedOffset is a group's position in one partition.
type committedOffset struct {
	offset   int64
	metadata string
	// commitMillis is 0 unless the source is Ringlog.
	commitMillis int64
}

func (at committedOffset) samePosition(other committedOffset) bool {
	return at.offset == other.offset && at.metadata == other.metadata
}

// groupOffsets has the committed offsets of each group.
type groupOffsets map[string]map[partitionName]committedOffset

// positions are where the source's groups stand in some topics.
type positions struct {
	offsets groupOffsets
	queues  map[string]queueProgress
	// undecided has the queues whose first worker has not started yet.
	undecided map[string]bool
	// listed has the states of the groups.
	listed groupList
	// denied are the followed groups that the mirror's user may not describe.
	denied []string
}

func (p positions) equal(other positions) bool {
	sameOffsets := func(a, b map[partitionName]committedOffset) bool {
		return maps.EqualFunc(a, b, committedOffset.samePosition)
	}
	return maps.EqualFunc(p.offsets, other.offsets, sameOffsets) &&
		maps.EqualFunc(p.queues, other.queues, func(a, b queueProgress) bool { return maps.EqualFunc(a, b, share.Progress.SameJobs) })
}

func (p positions) partitionsOf(id string) int { return len(p.offsets[id]) + len(p.queues[id]) }

// describeDenied is one sentence for all denied groups, because a shared cluster may have thousands.
func (p positions) describeDenied() string {
	return fmt.Sprintf("the mirror's user lacks Describe on these groups, so their offsets are not copied: %s; grant it, or narrow --groups with ringlog mirror set", examples(p.denied))
}

// idleMillis returns group.MirrorOffsets.IdleMillis.
func (p positions) idleMillis(id string, nowMillis int64) int64 {
	var lastMillis int64
	for _, at := range p.offsets[id] {
		lastMillis = max(lastMillis, at.commitMillis)
	}
	if lastMillis == 0 || p.listed[id].GroupState != group.StateEmpty {
		return 0
	}
	return max(nowMillis-lastMillis, 0)
}

// groupList has the source's groups by id.
type groupList map[string]kmsg.ListGroupsResponseGroup

// hasMembers is false on old brokers, which report no state.
func (l groupList) hasMembers(id string) bool {
	state := l[id].GroupState
	return state != "" && state != "Empty" && state != "Dead"
}

// split returns the sorted ids that keep accepts.
func (l groupList) split(keep func(id string) bool) (consumers, queues []string) {
	for _, id := range slices.Sorted(maps.Keys(l)) {
		switch {
		case !keep(id):
		case strings.EqualFold(cmp.Or(l[id].GroupType, l[id].ProtocolType), group.TypeShare):
			queues = append(queues, id)
		default:
			consumers = append(consumers, id)
		}
	}
	return consumers, queues
}

// listGroups returns the groups that the source shows, and whether every broker has responded.
func (s *source) listGroups(ctx context.Context, filter groupFilter, f *findings) (listed groupList, complete bool) {
	listed, complete = groupList{}, true
	for _, shard := range s.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		err := unreachable(shard.Err)
		if err == nil {
			response := shard.Resp.(*kmsg.ListGroupsResponse)
			for _, g := range response.Groups {
				listed[g.Group] = g
			}
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		if complete = complete && err == nil; isDenied(err) && filter.pattern == nil {
			f.notef("cannot list groups: %v", err)
		} else if err != nil {
			f.problemf("cannot list groups: %v", err)
		}
	}
	return listed, complete
}

// followGroups copies the positions and settings of a mirror's groups, and returns how many have positions. It updates gaps.
func (s *Service) followGroups(ctx context.Context, src *source, m *meta.Mirror, topics []*meta.Topic, gaps *groupGaps, f *findings) int {
	filter, err := newGroupFilter(m.GroupPattern, "")
	if err != nil {
		f.problemf("cannot list groups: %v", err)
	}
	if err != nil || len(topics) == 0 {
		return 0
	}
	listed, complete := src.listGroups(ctx, filter, f)
	if sentence := unmatched("groups", m.GroupPattern, slices.Collect(maps.Keys(listed))); sentence != "" && complete {
		f.notef("%s", sentence)
	}
	at := src.readGroups(ctx, listed, filter, topics, false, f)
	s.followGroupSettings(ctx, src, filter, at.queues, true, f)
	s.storeGroups(ctx, at, topics, s.gather(ctx).ends(topics), false, f)
	if complete {
		gaps.update(ctx, src, filter, at, topics)
	}
	return len(at.offsets) + len(at.queues)
}

// readGroups returns the positions of the followed groups in topics. With final, a group that may still move is a problem.
// Queues are read last and stored first, so that a re-drive's position is not newer than the jobs that it has revived.
func (s *source) readGroups(ctx context.Context, listed groupList, filter groupFilter, topics []*meta.Topic, final bool, f *findings) positions {
	if len(topics) == 0 {
		return positions{}
	}
	at := positions{queues: map[string]queueProgress{}, undecided: map[string]bool{}, listed: listed}
	unread := func(id string, err error) {
		if errors.Is(err, kerr.GroupAuthorizationFailed) {
			at.denied = append(at.denied, id)
		} else {
			f.problemf("cannot read the offsets of group %s: %v", id, err)
		}
	}
	consumers, queues := listed.split(filter.follows)
	wanted := byName(topics)
	at.offsets = s.readOffsets(ctx, consumers, wanted, final, unread)
	for _, id := range queues {
		if queue, undecided, err := s.readQueue(ctx, id, wanted, f); err != nil {
			unread(id, err)
			delete(at.offsets, id+queuetag.PositionSuffix)
		} else if len(queue) > 0 {
			at.queues[id], at.undecided[id] = queue, undecided
		}
	}
	if len(at.denied) > 0 {
		f.mistakef("%s", at.describeDenied())
	}
	if final {
		s.findMembers(ctx, listed, filter, at, wanted, f)
	}
	return at
}

// readOffsets returns what consumer groups have committed in the wanted topics, and calls unread for each failure.
func (s *source) readOffsets(ctx context.Context, groups []string, wanted map[string]*meta.Topic, stable bool, unread func(id string, err error)) groupOffsets {
	all := groupOffsets{}
	for ids := range slices.Chunk(groups, groupsPerRequest) {
		request := kmsg.NewPtrOffsetFetchRequest()
		request.RequireStable = stable
		for _, id := range ids {
			asked := kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1}
			queuetag.Set(&asked.UnknownTags, queuetag.Export{})
			request.Groups = append(request.Groups, asked)
		}
		response, failure := request.RequestWith(ctx, s)
		described := cmp.Or(response, new(kmsg.OffsetFetchResponse)).Groups
		for _, id := range ids {
			at := slices.IndexFunc(described, func(g kmsg.OffsetFetchResponseGroup) bool { return g.Group == id })
			if at < 0 {
				unread(id, cmp.Or(unreachable(failure), errGroupMissing))
			} else if offsets, err := offsetsIn(&described[at], wanted); err != nil {
				unread(id, err)
			} else if len(offsets) > 0 {
				all[id] = offsets
			}
		}
	}
	return all
}

func byName(topics []*meta.Topic) map[string]*meta.Topic {
	named := make(map[string]*meta.Topic, len(topics))
	for _, topic := range topics {
		named[topic.Name] = topic
	}
	return named
}

func idsOf(topics []*meta.Topic) map[string]meta.TopicID {
	ids := make(map[string]meta.TopicID, len(topics))
	for _, topic := range topics {
		ids[topic.Name] = topic.ID
	}
	return ids
}

func offsetsIn(g *kmsg.OffsetFetchResponseGroup, wanted map[string]*meta.Topic) (map[partitionName]committedOffset, error) {
	if g.ErrorCode == kerr.GroupIDNotFound.Code { // deleted since it was listed
		return nil, nil
	}
	offsets := map[partitionName]committedOffset{}
	for _, topic := range g.Topics {
		for _, p := range topic.Partitions {
			switch name := (partitionName{topic.Topic, p.Partition}); {
			case wanted[topic.Topic] == nil && topic.Topic != "":
			case p.ErrorCode != 0:
				return nil, fmt.Errorf("%s: %w", name, kerr.ErrorForCode(p.ErrorCode))
			case p.Offset >= 0:
				commit, _ := queuetag.Get[queuetag.Commit](&p.UnknownTags)
				offsets[name] = committedOffset{p.Offset, *cmp.Or(p.Metadata, new("")), commit.Millis}
			}
		}
	}
	return offsets, kerr.ErrorForCode(g.ErrorCode)
}

// capOffsets limits a group's offsets to what is committed here: beyond that, the offsets will belong to other
// records after a failover. Partitions that ends lacks are left out.
func capOffsets(offsets map[partitionName]committedOffset, ids map[string]meta.TopicID, ends map[partitionName]int64) (capped []group.MirroredOffset) {
	for name, at := range offsets {
		if end, ok := ends[name]; ok {
			capped = append(capped, group.MirroredOffset{Topic: ids[name.topic], Partition: name.partition, Offset: min(at.offset, end), Metadata: []byte(at.metadata)})
		}
	}
	return capped
}

type offsetsRequest struct {
	ImageIndex uint64
	Groups     []group.MirrorOffsets
}

type offsetsResult struct {
	Local, Changed bool
	Error          string
}

// storeGroups sends the offsets to the local coordinators. It returns the groups whose offsets were different.
func (s *Service) storeGroups(ctx context.Context, at positions, topics []*meta.Topic, ends map[partitionName]int64, final bool, f *findings) (changed []string) {
	changed = s.storeQueues(ctx, at, topics, ends, final, f)
	ids, all := idsOf(topics), at.offsets
	byNode := map[int32][]group.MirrorOffsets{}
	nowMillis, _ := s.broker.ExpiryTime()
	for _, id := range slices.Sorted(maps.Keys(all)) {
		coordinator, err := s.broker.FindGroupCoordinator(ctx, id)
		if err != nil {
			f.problemf("cannot store the offsets of group %s: %v", id, err)
			continue
		}
		idleMillis := at.idleMillis(id, nowMillis)
		for offsets := range slices.Chunk(capOffsets(all[id], ids, ends), offsetsPerRequest) {
			byNode[coordinator.ID] = append(byNode[coordinator.ID], group.MirrorOffsets{GroupID: id, Final: final, Offsets: offsets, IdleMillis: idleMillis})
		}
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		for groups := range slices.Chunk(byNode[node], groupsPerRequest) {
			results, err := s.offsetsCall.Call(ctx, node, offsetsRequest{s.broker.Image().Index, groups})
			if err != nil || len(results) != len(groups) {
				f.problemf("cannot store group offsets on broker %d: %v", node, err)
				break
			}
			for i, result := range results {
				if result.Changed {
					changed = append(changed, groups[i].GroupID)
				}
				if result.Error != "" {
					f.problemf("cannot store the offsets of group %s: %s", groups[i].GroupID, result.Error)
				} else if result.Local {
					f.notef("group %s keeps its own offsets, because it has members or commits in this cluster", groups[i].GroupID)
				}
			}
		}
	}
	f.notes = slices.Compact(f.notes)
	return slices.Compact(changed)
}

// noteLeftovers names the groups that have more copied offsets in topics than the source has now. They are not
// deleted, because a group that the mirror's user may no longer describe looks like a deleted one.
func (s *Service) noteLeftovers(ctx context.Context, filter groupFilter, topics []*meta.Topic, atSource func(id string) int, f *findings) {
	counts, err := s.countCopied(ctx, topics)
	for _, id := range slices.Sorted(maps.Keys(counts)) {
		if !filter.follows(id) {
			f.notef("group %s is left out, and keeps the offsets that were copied earlier", id)
		} else if counts[id] > atSource(id) {
			f.notef("group %s keeps copied offsets that the source no longer shows; if it should start anew, delete it here", id)
		}
	}
	if err != nil {
		f.notef("cannot check for offsets that were deleted at the source: %v", err)
	}
}

// countCopied asks all brokers how many copied positions each group has in topics. After an error, the counts are partial.
func (s *Service) countCopied(ctx context.Context, topics []*meta.Topic) (group.MirroredCounts, error) {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	request := group.CountMirrored{Topics: map[string]bool{}}
	for _, topic := range topics {
		request.Topics[topic.Name] = true
	}
	counts, err := s.countMirrored(ctx, request)
	for _, node := range s.otherBrokers(s.broker.Image()) {
		if err == nil {
			var more group.MirroredCounts
			more, err = s.countCall.Call(ctx, node, request)
			maps.Copy(counts, more)
		}
	}
	return counts, err
}

func (s *Service) countMirrored(ctx context.Context, request group.CountMirrored) (group.MirroredCounts, error) {
	pages, err := broker.AskAllGroups[group.MirroredCounts](ctx, s.broker, func() any { return &request })
	counts := group.MirroredCounts{}
	for _, page := range pages {
		maps.Copy(counts, page)
	}
	return counts, err
}

func (s *Service) serveOffsets(ctx context.Context, request offsetsRequest) ([]offsetsResult, error) {
	stored, err := s.broker.MirrorOffsets(ctx, request.ImageIndex, request.Groups)
	results := make([]offsetsResult, len(stored))
	for i, result := range stored {
		if results[i].Local, results[i].Changed = result.Local, result.Changed; result.Err != nil {
			results[i].Error = result.Err.Error()
		}
	}
	return results, err
}

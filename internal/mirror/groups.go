package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/meta"
)

const (
	groupsPerRequest  = 100
	offsetsPerRequest = 500
)

// committedOffset is a group's position in one partition.
type committedOffset struct {
	offset   int64
	metadata string
}

// groupOffsets has the committed offsets of each group.
type groupOffsets map[string]map[partitionName]committedOffset

func (g groupOffsets) equal(other groupOffsets) bool {
	return maps.EqualFunc(g, other, func(a, b map[partitionName]committedOffset) bool { return maps.Equal(a, b) })
}

// readGroups returns what the mirror's groups have committed in topics. With final, a group that may still commit is a problem.
func (s *source) readGroups(ctx context.Context, m *meta.Mirror, topics []*meta.Topic, final bool, f *findings) groupOffsets {
	if m.GroupPattern == "" || len(topics) == 0 {
		return nil
	}
	states := s.listGroups(ctx, m, f)
	wanted, all := map[string]bool{}, groupOffsets{}
	for _, topic := range topics {
		wanted[topic.Name] = true
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(states)), groupsPerRequest) {
		request := kmsg.NewPtrOffsetFetchRequest()
		request.RequireStable = final
		for _, id := range ids {
			request.Groups = append(request.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
		}
		response, err := request.RequestWith(ctx, s)
		if err != nil {
			f.problemf("cannot read group offsets: %v", unreachable(err))
		}
		for i := 0; response != nil && i < len(response.Groups); i++ {
			id := response.Groups[i].Group
			offsets, err := offsetsIn(&response.Groups[i], wanted)
			if err != nil {
				f.problemf("cannot read the offsets of group %s: %v", id, err)
			} else if len(offsets) > 0 {
				all[id] = offsets
			}
			if state := states[id]; final && len(offsets) > 0 && state != "" && state != "Empty" && state != "Dead" {
				f.problemf("group %s still has members at the source (%s)", id, state)
			}
		}
	}
	return all
}

// listGroups returns the state of each group that the mirror follows. Old brokers report none.
func (s *source) listGroups(ctx context.Context, m *meta.Mirror, f *findings) map[string]string {
	pattern, err := matcher(m.GroupPattern)
	if err != nil {
		f.problemf("cannot list groups: %v", err)
		return nil
	}
	states := map[string]string{}
	for _, shard := range s.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		if shard.Err != nil {
			f.problemf("cannot list groups: %v", unreachable(shard.Err))
			continue
		}
		response := shard.Resp.(*kmsg.ListGroupsResponse)
		if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
			f.problemf("cannot list groups: %v", err)
		}
		for _, g := range response.Groups {
			switch {
			case !pattern.MatchString(g.Group):
			case strings.EqualFold(g.GroupType, "share"):
				f.notef("share group %s is not copied", g.Group)
			case !utf8.ValidString(g.Group):
				f.notef("group %q is not copied: its id is not UTF-8", g.Group)
			default:
				states[g.Group] = g.GroupState
			}
		}
	}
	return states
}

func offsetsIn(g *kmsg.OffsetFetchResponseGroup, wanted map[string]bool) (map[partitionName]committedOffset, error) {
	if g.ErrorCode == kerr.GroupIDNotFound.Code { // deleted since it was listed
		return nil, nil
	}
	offsets := map[partitionName]committedOffset{}
	for _, topic := range g.Topics {
		for _, p := range topic.Partitions {
			switch name := (partitionName{topic.Topic, p.Partition}); {
			case !wanted[topic.Topic] && topic.Topic != "":
			case p.ErrorCode != 0:
				return nil, fmt.Errorf("%s: %w", name, kerr.ErrorForCode(p.ErrorCode))
			case p.Offset >= 0:
				offsets[name] = committedOffset{p.Offset, *cmp.Or(p.Metadata, new(""))}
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
func (s *Service) storeGroups(ctx context.Context, all groupOffsets, topics []*meta.Topic, ends map[partitionName]int64, final bool, f *findings) (changed []string) {
	ids := make(map[string]meta.TopicID, len(topics))
	for _, topic := range topics {
		ids[topic.Name] = topic.ID
	}
	byNode := map[int32][]group.MirrorOffsets{}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		coordinator, err := s.broker.FindGroupCoordinator(ctx, id)
		if err != nil {
			f.problemf("cannot store the offsets of group %s: %v", id, err)
			continue
		}
		for offsets := range slices.Chunk(capOffsets(all[id], ids, ends), offsetsPerRequest) {
			byNode[coordinator.ID] = append(byNode[coordinator.ID], group.MirrorOffsets{GroupID: id, Final: final, Offsets: offsets})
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
func (s *Service) noteLeftovers(ctx context.Context, topics []*meta.Topic, atSource func(id string) int, f *findings) {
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
	for _, id := range slices.Sorted(maps.Keys(counts)) {
		if counts[id] > atSource(id) {
			f.notef("group %s keeps copied offsets that the source no longer shows; if it should start anew, delete it here", id)
		}
	}
	if err != nil {
		f.notef("cannot check for offsets that were deleted at the source: %v", err)
	}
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

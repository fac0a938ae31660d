package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/group/groupadmin"
	"ringlog/meta"
)

// findMembers adds a problem for each followed group that has members and offsets in a wanted topic. One that only
// subscribes gets a note, because some consumers never commit.
func (s *source) findMembers(ctx context.Context, listed groupList, filter groupFilter, at positions, wanted map[string]*meta.Topic, f *findings) {
	consumers, queues := listed.split(func(id string) bool { return filter.follows(id) && listed.hasMembers(id) })
	hasPosition := func(id string) bool { return at.partitionsOf(id) > 0 }
	subscribed := s.subscribers(ctx, slices.DeleteFunc(slices.Clone(consumers), hasPosition), wanted, f)
	for _, id := range slices.Concat(consumers, queues) {
		if hasPosition(id) {
			f.problemf("group %s still has members at the source (%s)", id, listed[id].GroupState)
		} else if subscribed[id] {
			f.notef("group %s has members at the source but no offsets; here it starts where auto.offset.reset says", id)
		}
	}
}

// subscribers reports which of the groups subscribe to a wanted topic.
func (s *source) subscribers(ctx context.Context, ids []string, wanted map[string]*meta.Topic, f *findings) map[string]bool {
	if len(ids) == 0 {
		return nil
	}
	described, err := groupadmin.DescribeNamed(ctx, s.Client, ids)
	if err != nil {
		f.notef("cannot list groups: %v", err)
	}
	subscribed := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(described)) {
		if err := described[id].Err; err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			f.notef("cannot check what the members of group %s read: %v", id, err)
		}
		for topic := range described[id].Owners {
			subscribed[id] = subscribed[id] || wanted[topic] != nil
		}
	}
	return subscribed
}

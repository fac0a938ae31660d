package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// A failover cannot ask the source which groups read the topics without a copied position. So the poll keeps that
// up to date. The check describes groups that have nothing to do with the mirror, which may be thousands, so it runs
// only if the groups without a position have changed, and otherwise every gapsInterval.
const gapsInterval = time.Minute

// groupGaps is the result of the last check.
type groupGaps struct {
	notes []string
	at    time.Time
	// candidates has the source's groups without a copied position, and whether they have members.
	candidates map[string]bool
	denied     []string
}

// update takes the positions that a poll has read. It keeps the old result if the source stops responding meanwhile.
func (g *groupGaps) update(ctx context.Context, src *source, filter groupFilter, at positions, topics []*meta.Topic) {
	candidates := map[string]bool{}
	for id := range at.listed {
		if at.partitionsOf(id) == 0 {
			candidates[id] = at.listed.hasMembers(id)
		}
	}
	if maps.Equal(candidates, g.candidates) && slices.Equal(at.denied, g.denied) && time.Since(g.at) < gapsInterval {
		return
	}
	var f findings
	src.noteHiddenGroups(ctx, &f)
	if len(at.denied) > 0 {
		f.notef("%s", at.describeDenied())
	}
	if ids := src.readersWithoutPosition(ctx, filter, at, byName(topics)); len(ids) > 0 {
		f.notef("these groups use the topics at the source, but have no copied position, so here their offset reset applies: %s", examples(ids))
	}
	if _, err := src.describe(ctx, namesOf(topics[:1])); err == nil {
		*g = groupGaps{notes: f.notes, at: time.Now(), candidates: candidates, denied: at.denied}
	}
}

// readersWithoutPosition returns the sorted groups that have positions in the wanted topics and are not followed, or
// that only subscribe to them. It skips those that the mirror's user may not describe.
func (s *source) readersWithoutPosition(ctx context.Context, filter groupFilter, at positions, wanted map[string]*meta.Topic) []string {
	consumers, queues := at.listed.split(filter.leaves)
	ids := slices.Collect(maps.Keys(s.readOffsets(ctx, consumers, wanted, false, func(string, error) {})))
	for _, id := range queues {
		if used, _, _ := s.describeQueue(ctx, id, wanted); len(used) > 0 {
			ids = append(ids, id)
		}
	}
	running, _ := at.listed.split(func(id string) bool { return at.listed.hasMembers(id) && at.partitionsOf(id) == 0 })
	for id, subscribes := range s.subscribers(ctx, running, wanted, new(findings)) {
		if subscribes {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// noteHiddenGroups says if the source's list of groups may be incomplete. ListGroups omits hidden groups without an error.
func (s *source) noteHiddenGroups(ctx context.Context, f *findings) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	if supported, _ := s.supports(ctx, request, 0); !supported { // before Kafka 2.8
		return
	}
	response, err := request.RequestWith(ctx, s)
	if err == nil && response.ErrorCode == 0 && response.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) == 0 {
		f.notef("the mirror's user lacks Describe on the source cluster, so the offsets of a group are copied only if it has Describe on that group")
	}
}

// describeCopied is for a failover that knows nothing of the source's groups, as after a restart.
func (s *Service) describeCopied(ctx context.Context, topics []*meta.Topic) string {
	counts, err := s.countCopied(ctx, topics)
	switch {
	case err != nil:
		return fmt.Sprintf("cannot check which groups have copied positions: %v", err)
	case len(counts) == 0:
		return "no group has a copied position, so every group's offset reset applies"
	}
	return fmt.Sprintf("only these groups have copied positions, and for any other its offset reset applies: %s", examples(slices.Sorted(maps.Keys(counts))))
}

package broker

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"ringlog/internal/base/census"
	"ringlog/meta"
)

// lagPlan says which groups a round monitors. Groups with members get room first, then the most recently used ones: those
// of consumers with manual assignment, and of applications that have just stopped.
type lagPlan struct {
	// pages has the groups with members first.
	pages []lagPage
	// usedMillis has census.Usage.UsedMillis of the chosen groups without members.
	usedMillis map[string]int64
	// leftOut counts the offsets without room.
	leftOut int
	needs   lagNeeds
}

// lagNeeds is the room that the groups with members need.
type lagNeeds struct{ offsets, uncommitted, queuePartitions, series int }

// lagPage is one request to a coordinator.
type lagPage struct {
	coordinator int32
	hasMembers  bool
	groups      []string
	offsets     int
}

type lagCandidate struct {
	census.Usage
	coordinator int32
}

// weight also bounds the groups that have no offsets.
func (c *lagCandidate) weight() int { return max(c.Offsets, 1) }

// census returns the groups that this broker coordinates. It is not complete while a coordinator is loading.
func (w *lagWatch) census(ctx context.Context, topic *meta.Topic) (all []lagCandidate, complete bool) {
	complete = true
	for i := range topic.Partitions {
		for from, more := "", topic.Partitions[i].Leader == w.broker.options.NodeID; more; {
			page, err := awaitAnswer[*census.Page](ctx, w.broker.groups.ask(int32(i), &census.List{From: from}))
			if err != nil {
				complete = false
				break
			}
			from, more = page.Next, page.More
			for _, usage := range page.Groups {
				all = append(all, lagCandidate{usage, int32(i)})
			}
		}
	}
	return all, complete
}

// planLag chooses groups with up to room offsets. It modifies all.
func planLag(all []lagCandidate, room int) lagPlan {
	slices.SortFunc(all, func(a, b lagCandidate) int {
		return cmp.Or(trueFirst(a.HasMembers, b.HasMembers), cmp.Compare(b.UsedMillis, a.UsedMillis), strings.Compare(a.GroupID, b.GroupID))
	})
	plan := lagPlan{usedMillis: map[string]int64{}}
	lastPage := map[int32]int{}
	for _, c := range all {
		if c.HasMembers {
			plan.needs.offsets += c.weight()
		}
		if c.weight() > room {
			plan.leftOut += c.weight()
			continue
		}
		if room -= c.weight(); !c.HasMembers {
			plan.usedMillis[c.GroupID] = c.UsedMillis
		}
		at, ok := lastPage[c.coordinator]
		if !ok || plan.pages[at].hasMembers != c.HasMembers || plan.pages[at].offsets+c.weight() > lagPageOffsets {
			at, lastPage[c.coordinator] = len(plan.pages), len(plan.pages)
			plan.pages = append(plan.pages, lagPage{coordinator: c.coordinator, hasMembers: c.HasMembers})
		}
		page := &plan.pages[at]
		page.groups, page.offsets = append(page.groups, c.GroupID), page.offsets+c.weight()
	}
	return plan
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

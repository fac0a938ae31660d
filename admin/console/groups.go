package console

import (
	"context"
	"slices"
	"sync"

	"ringlog/admin/clusterview"
	"ringlog/admin/health"
	"ringlog/admin/lagverdict"
	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/lag"
)

// groupRow is a group's lag, summed over the topics that the user may describe.
type groupRow struct {
	lagverdict.Report
	State string `json:"state,omitempty"`
}

func newGroupRow(g *lag.GroupStanding, include func(topic string) bool) groupRow {
	return groupRow{Report: lagverdict.Judge(g, include)}
}

// groupRows returns the monitored groups that the user may describe, and how many offsets are not monitored.
func (c *Console) groupRows(r *request) (rows []groupRow, leftOut int) {
	snapshot, missing := c.View.Lag(r.ctx)
	r.note(missing)
	rows = make([]groupRow, 0, len(snapshot.Groups))
	for i := range snapshot.Groups {
		if g := &snapshot.Groups[i]; r.seesGroup(g.Group) {
			rows = append(rows, newGroupRow(g, r.seesTopic))
		}
	}
	return rows, snapshot.LeftOut
}

// groupsOfTopic returns the groups of one topic with their lag in it, largest first.
func (c *Console) groupsOfTopic(r *request, topic string) []groupRow {
	snapshot, missing := c.View.Lag(r.ctx)
	r.note(missing)
	rows := []groupRow{}
	for i := range snapshot.Groups {
		g := &snapshot.Groups[i]
		if slices.ContainsFunc(g.Topics, func(t lag.TopicStanding) bool { return t.Topic == topic }) && r.seesGroup(g.Group) {
			rows = append(rows, newGroupRow(g, func(name string) bool { return name == topic }))
		}
	}
	slices.SortStableFunc(rows, func(a, b groupRow) int { return groupOrders["lag"](b, a) })
	return rows
}

type groupList struct {
	Groups  []groupRow `json:"groups"`
	Listing listing    `json:"listing"`
	LeftOut int        `json:"left_out"`
}

var groupOrders = orders[groupRow]{
	"name":    by(func(g groupRow) string { return g.Group }),
	"members": by(func(g groupRow) int { return g.Members }),
	"lag":     by(func(g groupRow) int64 { return orElse(g.Lag, -1) }),
	"behind":  by(func(g groupRow) float64 { return orElse(g.Seconds, -1) }),
	"status": func(a, b groupRow) int {
		severities := []health.Severity{critical, warning, good, neutral}
		return slices.Index(severities, a.Status.Severity) - slices.Index(severities, b.Status.Severity)
	},
}

// groups also lists those that the lag monitor has not sampled. Queues have their own page.
func (c *Console) groups(r *request) (list *groupList, err error) {
	var calls sync.WaitGroup
	var listed map[int32][]listedGroup
	gather(&calls, r, &listed, func(ctx context.Context) (map[int32][]listedGroup, []clusterview.Missing) {
		return c.groupsQuery.All(ctx, nil)
	})
	list = new(groupList)
	rows, leftOut := c.groupRows(r)
	calls.Wait()
	states, queues := make(map[string]string, len(rows)), map[string]bool{}
	for _, groups := range listed {
		for _, g := range groups {
			if states[string(g.ID)] = g.State; g.Queue {
				queues[string(g.ID)] = true
			}
		}
	}
	for i := range rows {
		rows[i].State = states[rows[i].Group]
		delete(states, rows[i].Group)
	}
	for id, state := range states {
		if r.seesGroup(id) {
			rows = append(rows, groupRow{lagverdict.Report{Group: id, Status: lagverdict.NotSampled, Topics: []string{}}, state})
		}
	}
	matches := r.matcher()
	rows = slices.DeleteFunc(rows, func(g groupRow) bool { return queues[g.Group] || !matches(g.Group) && !matches(g.Topics...) })
	if topic := r.text("topic"); topic != "" {
		rows = slices.DeleteFunc(rows, func(g groupRow) bool { return !slices.Contains(g.Topics, topic) })
	}
	slices.SortFunc(rows, groupOrders["name"])
	list.LeftOut = leftOut
	list.Groups, list.Listing, err = paginate(r, rows, "status", groupOrders)
	return list, err
}

// listedGroup has its id as bytes, because JSON strings cannot hold every id.
type listedGroup struct {
	ID    []byte
	State string
	Queue bool
}

// serveGroups lists the groups of some types, or of all, from the coordinators that are loaded.
func (c *Console) serveGroups(ctx context.Context, types []string) (groups []listedGroup, _ error) {
	parts, _ := broker.AskAllGroups[*group.Listed](ctx, c.Broker(), func() any { return &group.List{Types: types} })
	for _, part := range parts {
		for _, g := range part.Groups {
			groups = append(groups, listedGroup{[]byte(g.GroupID), g.State, g.Type == group.TypeShare})
		}
	}
	return groups, nil
}

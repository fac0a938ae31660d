package console

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/internal/admin/clusterview"
	"ringlog/lag"
)

// groupRow is a group's lag, summed over the topics that the user may describe. What is not known is null.
type groupRow struct {
	Group   string   `json:"group"`
	State   string   `json:"state,omitempty"`
	Status  status   `json:"status"`
	Members int      `json:"members"`
	Topics  []string `json:"topics"`
	Lag     *int64   `json:"lag"`
	Seconds *float64 `json:"lag_seconds"`
	Change  *float64 `json:"change_per_second"`
	Drain   *float64 `json:"drain_seconds"`
	// NeverDrains and Measuring say why Drain is null.
	NeverDrains bool       `json:"never_drains"`
	Measuring   bool       `json:"measuring"`
	Share       *float64   `json:"retention_consumed"`
	LossAt      *time.Time `json:"loss_at"`
	Lost        int64      `json:"lost_last_hour"`
	Storm       bool       `json:"storm"`
	// Unobserved counts the partitions that the figures lack.
	Unobserved int `json:"unobserved_partitions"`
}

// groupTrouble is a status of a group that the overview reports.
type groupTrouble struct {
	status
	applies func(*groupRow) bool
	summary func(*groupRow) string
	remedy  string
}

// fallingBehindSeconds keeps a brief burst from counting as a problem.
const fallingBehindSeconds = 60

const retentionRemedy = "Add consumers, or raise the topic's retention to gain time."

func retentionSummary(g *groupRow) string {
	return "has used " + formatPercent(*g.Share) + " of its topic's retention"
}

// groupTroubles are ordered worst first.
var groupTroubles = []groupTrouble{
	{status{"lost records", critical}, func(g *groupRow) bool { return g.Lost > 0 },
		func(g *groupRow) string {
			return "lost " + plural(g.Lost, "unread record") + " to retention in the last hour"
		},
		"Replay them from their source if they matter. " + retentionRemedy},
	{status{"loss imminent", critical}, func(g *groupRow) bool { return lag.LevelOf(g.Share) == lag.LevelCritical }, retentionSummary, retentionRemedy},
	{status{"rebalance storm", warning}, func(g *groupRow) bool { return g.Storm },
		func(*groupRow) string { return "keeps rebalancing because members exceed their poll interval" },
		"Lower `max.poll.records` or raise `max.poll.interval.ms`. The group's page suggests a value."},
	{status{"near retention", warning}, func(g *groupRow) bool { return lag.LevelOf(g.Share) == lag.LevelWarning }, retentionSummary, retentionRemedy},
	{status{"falling behind", warning}, func(g *groupRow) bool {
		return g.Members > 0 && g.NeverDrains && orElse(g.Seconds, 0) >= fallingBehindSeconds
	},
		func(g *groupRow) string { return "is " + formatSeconds(*g.Seconds) + " behind and not catching up" },
		"Add consumers, up to one per partition. If only some partitions lag, look for a stuck member or a hot key."},
	{status{"lag incomplete", warning}, func(g *groupRow) bool { return g.Unobserved > 0 },
		func(g *groupRow) string { return "has an unknown lag in " + plural(int64(g.Unobserved), "partition") },
		"A partition is offline or its leader did not respond. `ringlog lag` names it."},
}

// newGroupRow sums the topics of a group for which include is true.
func newGroupRow(g *lag.GroupStanding, include func(topic string) bool) groupRow {
	row := groupRow{Group: g.Group, Members: g.Members, Storm: g.Storm, Topics: []string{}}
	for i := range g.Topics {
		t := &g.Topics[i]
		if !include(t.Topic) {
			continue
		}
		row.Topics, row.Unobserved = append(row.Topics, t.Topic), row.Unobserved+t.Unobserved
		row.Lag, row.Change, row.Lost = sum(row.Lag, t.Lag), sum(row.Change, t.Change), row.Lost+t.Lost
		row.Seconds, row.Drain, row.Share = greater(row.Seconds, t.Seconds), greater(row.Drain, t.Drain), greater(row.Share, t.Share)
		row.NeverDrains, row.Measuring = row.NeverDrains || t.NeverDrains, row.Measuring || t.Measuring
		if t.LossAt != nil && (row.LossAt == nil || t.LossAt.Before(*row.LossAt)) {
			row.LossAt = t.LossAt
		}
	}
	if row.NeverDrains || row.Measuring {
		row.Drain = nil
	}
	switch i := slices.IndexFunc(groupTroubles, func(t groupTrouble) bool { return t.applies(&row) }); {
	case i >= 0:
		row.Status = groupTroubles[i].status
	case row.Members == 0:
		row.Status = status{"no members", neutral}
	default:
		row.Status = status{"consuming", good}
	}
	return row
}

func sum[T int64 | float64](a, b *T) *T {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return new(*a + *b)
}

func greater(a, b *float64) *float64 {
	if orElse(b, -1) > orElse(a, -1) {
		return b
	}
	return a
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
		severities := []string{critical, warning, good, neutral}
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
			rows = append(rows, groupRow{Group: id, State: state, Status: status{"not sampled", neutral}, Topics: []string{}})
		}
	}
	matches := r.matcher()
	rows = slices.DeleteFunc(rows, func(g groupRow) bool { return queues[g.Group] || !matches(g.Group) && !matches(g.Topics...) })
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

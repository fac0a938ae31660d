package console

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/admin/clusterview"
	"ringlog/admin/queueadmin"
	"ringlog/broker"
	"ringlog/group"
	"ringlog/meta"
)

// queuesAtOnce is how many queues a list describes concurrently.
const queuesAtOnce = 8

// queueCounts are the records of a queue, or of one of its partitions, by state.
type queueCounts struct {
	Waiting   int64 `json:"waiting"`
	InFlight  int64 `json:"in_flight"`
	BackedOff int64 `json:"backed_off"`
	Dead      int64 `json:"dead"`
	Lost      int64 `json:"lost"`
	// DeadRemoved counts the dead jobs whose records have left the log. DeadUnlisted is the part of Dead that only letters know.
	DeadRemoved  int64 `json:"dead_removed"`
	DeadUnlisted int64 `json:"dead_unlisted"`
	// Oldest is the age of the oldest unfinished record.
	Oldest *float64 `json:"oldest_seconds"`
	// Error says why the counts are incomplete, or why dead letters are not written or get no copy.
	Error string `json:"error,omitempty"`
}

func (c queueCounts) unfinished() int64 { return c.Waiting + c.InFlight + c.BackedOff }

type queueRow struct {
	Group           string `json:"group"`
	State           string `json:"state"`
	Workers         int    `json:"workers"`
	DeadLetterTopic string `json:"dead_letter_topic,omitempty"`
	queueCounts
}

type queuePartitionRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	queueCounts
}

// newQueueRow sums the partitions of the topics that the user may describe.
func newQueueRow(q *broker.Queue, seesTopic func(string) bool) (row queueRow, partitions []queuePartitionRow) {
	row = queueRow{Group: q.GroupID, State: q.State, Workers: q.Members}
	if seesTopic(q.DeadLetterTopic) {
		row.DeadLetterTopic = q.DeadLetterTopic
	}
	for _, p := range q.Partitions {
		if !seesTopic(p.Topic) {
			continue
		}
		if p.DeadLetterError != "" && row.DeadLetterTopic == "" { // the text may name that topic
			p.DeadLetterError = "dead letters are not being written"
		}
		counts := queueCounts{p.Waiting, p.InFlight, p.BackedOff, p.Dead, p.Lost, p.DeadRemoved, p.DeadUnlisted, nil, cmp.Or(p.Error, p.DeadLetterError, p.DeadLetterWarning)}
		if p.OldestMillis >= 0 {
			counts.Oldest = new(max(0, time.Since(time.UnixMilli(p.OldestMillis)).Seconds()))
		}
		if orElse(counts.Oldest, -1) > orElse(row.Oldest, -1) {
			row.Oldest = counts.Oldest
		}
		partitions = append(partitions, queuePartitionRow{p.Topic, p.Partition, counts})
		row.queueCounts = queueCounts{row.Waiting + p.Waiting, row.InFlight + p.InFlight, row.BackedOff + p.BackedOff, row.Dead + p.Dead, row.Lost + p.Lost,
			row.DeadRemoved + p.DeadRemoved, row.DeadUnlisted + p.DeadUnlisted, row.Oldest, cmp.Or(row.Error, counts.Error)}
	}
	return row, partitions
}

// queues describes only those on the requested page, so it sorts by name alone.
func (c *Console) queues(r *request) (*rowList[queueRow], error) {
	listed, missing := c.groupsQuery.All(r.ctx, []string{group.TypeShare})
	r.note(missing)
	var rows []queueRow
	matches := r.matcher()
	for _, groups := range listed {
		for _, g := range groups {
			if id := string(g.ID); matches(id) && r.seesGroup(id) {
				rows = append(rows, queueRow{Group: id, State: g.State})
			}
		}
	}
	slices.SortFunc(rows, by(func(q queueRow) string { return q.Group }))
	list, err := listOf(r, rows)
	ctx, cancel := context.WithTimeout(r.ctx, peerTimeout)
	defer cancel()
	var calls errgroup.Group
	calls.SetLimit(queuesAtOnce)
	for i := range list.Rows {
		calls.Go(func() error {
			switch q, err := c.Broker().Queues().Describe(ctx, list.Rows[i].Group); {
			case errors.Is(err, group.ErrGroupNotFound):
				list.Rows[i] = queueRow{} // deleted since the listing
			case err != nil:
				list.Rows[i].Error = err.Error()
			default:
				list.Rows[i], _ = newQueueRow(q, r.seesTopic)
			}
			return nil
		})
	}
	err = cmp.Or(calls.Wait(), err)
	list.Rows = slices.DeleteFunc(list.Rows, func(q queueRow) bool { return q.Group == "" })
	return list, err
}

// jobsIn counts a topic's jobs in the queues that the user may describe. It leaves out those that do not respond in time.
func (c *Console) jobsIn(r *request, topic string) *queueadmin.TopicJobs {
	ctx, cancel := context.WithTimeout(r.ctx, peerTimeout)
	defer cancel()
	listed, _ := c.groupsQuery.All(ctx, []string{group.TypeShare})
	var ids []string
	for _, groups := range listed {
		for _, g := range groups {
			if r.seesGroup(string(g.ID)) {
				ids = append(ids, string(g.ID))
			}
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	rows := make([]queueRow, len(ids))
	var calls errgroup.Group
	calls.SetLimit(queuesAtOnce)
	for i, id := range ids {
		calls.Go(func() error {
			if q, err := c.Broker().Queues().Describe(ctx, id); err == nil {
				rows[i], _ = newQueueRow(q, func(name string) bool { return name == topic })
			}
			return nil
		})
	}
	_ = calls.Wait() // no call returns an error
	jobs := new(queueadmin.TopicJobs)
	for _, row := range rows {
		jobs.Add(row.Group, row.unfinished(), row.Dead)
	}
	return jobs
}

type queueDetail struct {
	Summary    queueRow                 `json:"summary"`
	Partitions []queuePartitionRow      `json:"partitions"`
	Listing    listing                  `json:"listing"`
	History    []clusterview.GroupPoint `json:"history"`
}

func (c *Console) queue(r *request) (*queueDetail, error) {
	q, err := c.requireQueue(r)
	if err != nil {
		return nil, err
	}
	window, err := c.window(r)
	if err != nil {
		return nil, err
	}
	d := new(queueDetail)
	if d.Summary, d.Partitions = newQueueRow(q, r.seesTopic); len(d.Partitions) == len(q.Partitions) { // else the history includes a hidden topic
		var missing []clusterview.Missing
		d.History, missing = c.View.GroupHistory(r.ctx, q.GroupID, window)
		r.note(missing)
	}
	d.Partitions, d.Listing, err = paginate(r, d.Partitions, "", nil)
	return d, err
}

// Plots draws the history.
func (d *queueDetail) Plots() []plot { return lagPlots(d.History) }

func (c *Console) requireQueue(r *request) (*broker.Queue, error) {
	id := r.form.Get("group")
	if err := r.require(meta.OpDescribe, meta.ACLGroup, id); err != nil {
		return nil, err
	}
	q, err := c.Broker().Queues().Describe(r.ctx, id)
	if errors.Is(err, group.ErrGroupNotFound) {
		return nil, notFound("there is no queue %q", printable(id))
	}
	return q, err
}

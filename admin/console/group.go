package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterview"
	"ringlog/admin/lagverdict"
	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/lag"
	"ringlog/meta"
)

// membersMax is how many members a page lists.
const membersMax = 500

type groupDetail struct {
	Summary     groupRow                 `json:"summary"`
	Remedy      string                   `json:"remedy,omitempty"`
	NotReady    string                   `json:"not_ready,omitempty"`
	Coordinator int32                    `json:"coordinator"`
	Type        string                   `json:"type"`
	Assignor    string                   `json:"assignor"`
	SafePoll    *int64                   `json:"safe_max_poll_records"`
	Members     []member                 `json:"members"`
	Partitions  []lag.Standing           `json:"partitions"`
	Listing     listing                  `json:"listing"`
	Rebalances  []clusterview.Rebalance  `json:"rebalances"`
	History     []clusterview.GroupPoint `json:"history"`
}

type member struct {
	ID       string       `json:"id"`
	Instance string       `json:"instance,omitempty"`
	Client   string       `json:"client"`
	Host     string       `json:"host"`
	Assigned []assignment `json:"assigned"`
	// Active and Standby are the tasks of a member of a streams group.
	Active  []string `json:"active_tasks,omitempty"`
	Standby []string `json:"standby_tasks,omitempty"`
}

type assignment struct {
	Topic      string  `json:"topic"`
	Partitions []int32 `json:"partitions"`
}

var standingOrders = orders[lag.Standing]{
	"partition": func(a, b lag.Standing) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	},
	"lag":    by(func(s lag.Standing) int64 { return orElse(s.Lag, -1) }),
	"behind": by(func(s lag.Standing) float64 { return orElse(s.Seconds, -1) }),
}

func (c *Console) group(r *request) (*groupDetail, error) {
	id := r.form.Get("group")
	described, err := c.requireGroup(r, id)
	if statusOf(err) == http.StatusNotFound { // lists of lagging groups include queues
		if _, noQueue := c.Broker().Queues().Describe(r.ctx, id); noQueue == nil {
			return nil, moved(link("queue", "group", id))
		}
	}
	if err != nil {
		return nil, err
	}
	window, err := c.window(r)
	if err != nil {
		return nil, err
	}
	d := &groupDetail{Coordinator: described.coordinator, Type: described.Type, Assignor: described.Assignor, Members: described.Members[:min(len(described.Members), membersMax)]}
	var calls sync.WaitGroup
	var standing *lag.GroupStanding
	gather(&calls, r, &standing, func(ctx context.Context) (*lag.GroupStanding, []clusterview.Missing) { return c.View.GroupLag(ctx, id) })
	gather(&calls, r, &d.History, func(ctx context.Context) ([]clusterview.GroupPoint, []clusterview.Missing) {
		return c.View.GroupHistory(ctx, id, window)
	})
	d.Rebalances, err = c.View.Rebalances(r.ctx, id)
	if calls.Wait(); err != nil && !errors.Is(err, group.ErrGroupNotFound) {
		return nil, err
	}
	sampled := *cmp.Or(standing, &lag.GroupStanding{Group: id})
	sampled.Members, sampled.NotReady = len(described.Members), described.State == group.StateNotReady
	d.Summary, d.SafePoll = newGroupRow(&sampled, r.seesTopic), sampled.RecordsPerPollMax
	if d.Summary.State = described.State; standing == nil {
		d.Summary.Status = lagverdict.NotSampled
	}
	if verdict := d.Summary.Status; verdict.Summary != "" {
		d.Remedy = "This group " + verdict.Summary + ". " + verdict.Remedy
	}
	var rows []lag.Standing
	for i := range sampled.Topics {
		if t := &sampled.Topics[i]; r.seesTopic(t.Topic) {
			rows = append(rows, t.Partitions...)
		} else {
			d.History = nil // it includes that topic's lag
		}
	}
	for i := range d.Members {
		d.Members[i].Assigned = slices.DeleteFunc(d.Members[i].Assigned, func(a assignment) bool { return !r.seesTopic(a.Topic) })
	}
	d.showTopology(described.Topology, r.seesTopic)
	d.Partitions, d.Listing, err = paginate(r, rows, "partition", standingOrders)
	return d, err
}

// Plots draws the history.
func (d *groupDetail) Plots() []plot {
	plots := lagPlots(d.History)
	if d.Summary.Uncommitted > 0 {
		plots[0].Title = "Lag in the partitions with a commit"
	}
	return plots
}

func lagPlots(history []clusterview.GroupPoint) []plot {
	type point = clusterview.GroupPoint
	now := time.Now()
	return []plot{
		newPlot("Lag", now, formatNumber, seriesOf("Records", history, func(p *point) (time.Time, *float64) { return p.At, new(float64(p.Lag)) })),
		newPlot("Time behind", now, formatSeconds, seriesOf("Oldest unread", history, func(p *point) (time.Time, *float64) { return p.At, &p.Seconds })),
	}
}

// describedGroup is a group as its coordinator has it. State is empty if there is no such group.
type describedGroup struct {
	State, Type, Assignor string
	Members               []member
	Offsets               []groupOffset
	Topology              *topologyStatus `json:",omitempty"`

	coordinator int32
}

type groupOffset struct {
	Topic     string
	Partition int32
	Offset    int64
}

// requireGroup authorizes Describe, then asks the group's coordinator.
func (c *Console) requireGroup(r *request, id string) (described describedGroup, err error) {
	if id == "" {
		return described, invalid("group is required")
	}
	if err := r.require(meta.OpDescribe, meta.ACLGroup, id); err != nil {
		return described, err
	}
	if _, exists := r.image.Topic(meta.OffsetsTopic); exists {
		node, ok := c.View.Coordinator(id)
		if !ok {
			return described, errors.New("the group's coordinator is offline")
		}
		described, err = ask(r, c.groupQuery, node, []byte(id))
		described.coordinator = node
	}
	if err == nil && described.State == "" {
		err = notFound("there is no group %q", printable(id))
	}
	return described, err
}

func (c *Console) serveGroup(ctx context.Context, rawID []byte) (d describedGroup, err error) {
	id := string(rawID)
	if d, err = c.describeClassic(ctx, id); errors.Is(err, group.ErrGroupNotFound) {
		d, err = c.describeConsumer(ctx, id)
	}
	if errors.Is(err, group.ErrGroupNotFound) {
		d, err = c.describeStreams(ctx, id)
	}
	if errors.Is(err, group.ErrGroupNotFound) {
		return describedGroup{}, nil
	} else if err != nil {
		return d, err
	}
	fetched, err := broker.AwaitGroup[*group.OffsetsFetched](ctx, c.Broker().StartFetchOffsets(ctx, &group.OffsetFetchGroup{GroupID: id, MemberEpoch: -1, All: true}))
	if err != nil {
		return d, err
	}
	for _, topic := range fetched.Topics {
		for _, p := range topic.Partitions {
			if p.Err == nil && p.Offset >= 0 {
				d.Offsets = append(d.Offsets, groupOffset{topic.Topic, p.Partition, p.Offset})
			}
		}
	}
	return d, fetched.Err
}

func (c *Console) describeClassic(ctx context.Context, id string) (describedGroup, error) {
	g, err := broker.AskGroup[*group.Description](ctx, c.Broker(), id, &group.Describe{GroupID: id})
	if err != nil {
		return describedGroup{}, err
	}
	d := describedGroup{State: g.State, Type: group.TypeClassic, Assignor: g.Protocol, Members: []member{}}
	for _, m := range g.Members {
		one := member{ID: m.MemberID, Instance: m.InstanceID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/")}
		var assigned kmsg.ConsumerMemberAssignment
		if g.ProtocolType == "consumer" && assigned.ReadFrom(m.Assignment) == nil {
			for _, t := range assigned.Topics {
				one.Assigned = append(one.Assigned, assignment{t.Topic, slices.Sorted(slices.Values(t.Partitions))})
			}
		}
		d.Members = append(d.Members, one)
	}
	return d, g.Err
}

func (c *Console) describeConsumer(ctx context.Context, id string) (describedGroup, error) {
	g, err := broker.AskGroup[*group.ConsumerGroupDescription](ctx, c.Broker(), id, &group.DescribeConsumerGroup{GroupID: id})
	if err != nil {
		return describedGroup{}, err
	}
	d := describedGroup{State: g.State, Type: group.TypeConsumer, Assignor: g.Assignor, Members: []member{}}
	for _, m := range g.Members {
		one := member{ID: m.MemberID, Instance: m.InstanceID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/")}
		for _, t := range m.Assigned {
			one.Assigned = append(one.Assigned, assignment{t.Topic, t.Partitions})
		}
		d.Members = append(d.Members, one)
	}
	return d, g.Err
}

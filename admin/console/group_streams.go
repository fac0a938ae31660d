package console

import (
	"context"
	"slices"
	"strings"

	"ringlog/broker"
	"ringlog/group"
)

// topologyStatus has the topics of a streams group, and the reason if it gets no tasks.
type topologyStatus struct {
	Topics   []string
	NotReady string
}

func (c *Console) describeStreams(ctx context.Context, id string) (describedGroup, error) {
	g, err := broker.AskGroup[*group.StreamsGroupDescription](ctx, c.Broker(), id, &group.DescribeStreamsGroup{GroupID: id})
	if err != nil {
		return describedGroup{}, err
	}
	d := describedGroup{State: g.State, Type: group.TypeStreams, Assignor: g.Assignor, Members: []member{}, Topology: &topologyStatus{Topics: g.Topology.Topics()}}
	if g.Status != nil && len(g.Members) > 0 {
		d.Topology.NotReady = g.Status.Detail
	}
	for _, m := range g.Members {
		one := member{ID: m.MemberID, Instance: m.InstanceID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/"),
			Active: m.Assigned.Active.Strings(), Standby: m.Assigned.Standby.Strings()}
		for _, t := range m.Partitions {
			one.Assigned = append(one.Assigned, assignment{t.Topic, t.Partitions})
		}
		d.Members = append(d.Members, one)
	}
	return d, g.Err
}

// showTopology leaves the status and the tasks to users who may describe every topic, as StreamsGroupDescribe does.
func (d *groupDetail) showTopology(topology *topologyStatus, sees func(topic string) bool) {
	if topology == nil {
		return
	}
	if !slices.ContainsFunc(topology.Topics, func(topic string) bool { return !sees(topic) }) {
		d.NotReady = topology.NotReady
		return
	}
	for i := range d.Members {
		d.Members[i].Active, d.Members[i].Standby = nil, nil
	}
}

package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/broker"
	"ringlog/frontend/admin"
	"ringlog/group"
	"ringlog/lag"
)

// lagShape is what /v1/lag answers.
type lagShape struct {
	Groups  []lag.GroupStanding `json:"groups" about:"groups coordinated by this broker (with cluster=true, by any broker), sorted by id, as of the last sample"`
	LeftOut int                 `json:"left_out,omitempty" about:"group partitions not monitored because the limit was reached"`
	Next    string              `json:"next,omitempty" about:"cursor for the next page: pass it as after="`
}

// lagPartitionsMax is how many partitions an answer has before the next group waits for the next question; a group is
// never divided.
const lagPartitionsMax = 5000

func (s *Server) lagResource(ctx context.Context, question admin.Question) (any, error) {
	snapshot, only := s.watchedGroups(), question.Value("group")
	if question.Value("cluster") == "true" {
		snapshot = printableGroups(s.broker.ClusterLag(ctx))
	}
	withPartitions := only != "" || question.Value("partitions") == "true"
	answer := lagShape{Groups: []lag.GroupStanding{}, LeftOut: snapshot.LeftOut}
	partitions := 0
	for i := range snapshot.Groups {
		g := &snapshot.Groups[i]
		if g.Group <= question.After || only != "" && g.Group != only {
			continue
		}
		if len(answer.Groups) == question.Limit || partitions >= lagPartitionsMax {
			answer.Next = answer.Groups[len(answer.Groups)-1].Group
			break
		}
		for j := range g.Topics {
			if t := &g.Topics[j]; withPartitions {
				partitions += len(t.Partitions)
			} else {
				t.Partitions = nil
			}
		}
		answer.Groups = append(answer.Groups, *g)
	}
	if only != "" && len(answer.Groups) == 0 {
		return nil, fmt.Errorf("the broker does not watch a group %q: %w", only, admin.ErrNotFound)
	}
	return &answer, nil
}

type rebalancesShape struct {
	Group      string           `json:"group" about:"group id"`
	Rebalances []rebalanceShape `json:"rebalances" about:"recent rebalances, newest first, since the coordinator loaded the group"`
}

type rebalanceShape struct {
	At         time.Time `json:"at" about:"when it began"`
	Seconds    *float64  `json:"seconds" about:"duration of the join phase; null while in progress"`
	Cause      string    `json:"cause" about:"why"`
	Member     string    `json:"member,omitempty" about:"id of the member that triggered it"`
	Instance   string    `json:"instance,omitempty" about:"its group.instance.id"`
	Client     string    `json:"client,omitempty" about:"its client.id"`
	Reason     string    `json:"reason,omitempty" about:"reason given by the client (KIP-800)"`
	Generation int32     `json:"generation" about:"resulting generation or group epoch"`
	Members    int       `json:"members" about:"members after the rebalance"`
	Overrun    int       `json:"overrun,omitempty" about:"members removed because they did not rejoin in time"`
}

func (s *Server) rebalancesResource(ctx context.Context, question admin.Question) (any, error) {
	id := question.Value("group")
	if id == "" {
		return nil, fmt.Errorf("%w: group is required: /v1/rebalances?group=ID", admin.ErrBadQuestion)
	}
	history, err := broker.AskGroup[*group.RebalanceHistory](ctx, s.broker, id, &group.Rebalances{GroupID: id})
	if err == nil {
		err = history.Err
	}
	if errors.Is(err, group.ErrGroupNotFound) {
		return nil, fmt.Errorf("group %q: %w", id, admin.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	answer := rebalancesShape{Group: id, Rebalances: make([]rebalanceShape, len(history.Rebalances))}
	for i, one := range history.Rebalances {
		shape := rebalanceShape{
			At: time.UnixMilli(one.StartedMillis).UTC(), Cause: one.Cause.String(), Member: one.MemberID, Instance: one.InstanceID, Client: one.ClientID,
			Reason: one.Reason, Generation: one.Generation, Members: one.Members, Overrun: one.Overrun,
		}
		if one.EndedMillis > 0 {
			shape.Seconds = figure(float64(one.EndedMillis-one.StartedMillis) / 1000)
		}
		answer.Rebalances[len(history.Rebalances)-1-i] = shape
	}
	return &answer, nil
}

package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/admin/clusterview"
	"ringlog/admin/endpoint"
	"ringlog/admin/lagverdict"
	"ringlog/group"
	"ringlog/group/lag"
)

// lagShape is what /v1/lag answers.
type lagShape struct {
	Groups  []judgedGroup         `json:"groups" about:"groups coordinated by this broker (with cluster=true, by any broker), sorted by id, as of the last sample"`
	LeftOut int                   `json:"left_out,omitempty" about:"group partitions not monitored because the limit was reached"`
	Missing []clusterview.Missing `json:"missing_brokers,omitempty" about:"with cluster=true, the brokers that did not report, whose groups and partitions the response can therefore lack"`
	Next    string                `json:"next,omitempty" about:"cursor for the next page: pass it as after="`
}

type judgedGroup struct {
	lag.GroupStanding
	Verdict lagverdict.Verdict `json:"verdict" about:"the group's condition"`
}

// lagPartitionsMax is how many partitions an answer has before the next group waits for the next question; a group is
// never divided.
const lagPartitionsMax = 5000

func (s *Server) lagResource(ctx context.Context, question endpoint.Question) (any, error) {
	only := question.Value("group")
	withPartitions := only != "" || question.Value("partitions") == "true"
	var snapshot lag.Snapshot
	var missing []clusterview.Missing
	switch {
	case question.Value("cluster") != "true":
		snapshot = s.broker.LagWatch().Snapshot()
	case withPartitions:
		snapshot, missing = s.view.LagDetail(ctx)
	default:
		snapshot, missing = s.view.Lag(ctx)
	}
	snapshot = printableGroups(snapshot)
	answer := lagShape{Groups: []judgedGroup{}, LeftOut: snapshot.LeftOut, Missing: missing}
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
		g.Topics = slices.Clone(g.Topics) // the view shares them
		for j := range g.Topics {
			t := &g.Topics[j]
			if t.Uncommitted > 0 || t.Unobserved > 0 {
				t.Drain = nil // older releases give that of the other partitions
			}
			if withPartitions {
				partitions += len(t.Partitions)
			} else {
				t.Partitions = nil
			}
		}
		answer.Groups = append(answer.Groups, judgedGroup{*g, lagverdict.Judge(g, nil).Status})
	}
	if only != "" && len(answer.Groups) == 0 {
		if at := slices.IndexFunc(missing, func(m clusterview.Missing) bool { return m.Reason != clusterview.Fenced }); at >= 0 {
			return nil, fmt.Errorf("no broker reported a group %q, but %w", only, missing[at])
		}
		return nil, fmt.Errorf("the broker does not watch a group %q: %w", only, endpoint.ErrNotFound)
	}
	return &answer, nil
}

type rebalancesShape struct {
	Group      string                  `json:"group" about:"group id"`
	Rebalances []clusterview.Rebalance `json:"rebalances" about:"recent rebalances, newest first, since the coordinator loaded the group"`
}

func (s *Server) rebalancesResource(ctx context.Context, question endpoint.Question) (any, error) {
	id := question.Value("group")
	if id == "" {
		return nil, fmt.Errorf("%w: group is required: /v1/rebalances?group=ID", endpoint.ErrBadQuestion)
	}
	rebalances, err := s.view.Rebalances(ctx, id)
	if errors.Is(err, group.ErrGroupNotFound) {
		return nil, fmt.Errorf("group %q: %w", id, endpoint.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	return &rebalancesShape{Group: id, Rebalances: rebalances}, nil
}

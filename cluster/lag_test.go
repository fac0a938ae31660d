package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/cluster/rpc"
	"ringlog/raftctl"
)

func TestLagState(t *testing.T) {
	pause := func(s *lagState) { s.tick(s.tickedAt + 4*time.Second) }
	run := func(s *lagState) { s.tick(s.tickedAt + tickGapMax) }
	survey := func(reached, hasLeader bool) func(*lagState) {
		return func(s *lagState) { s.finishSurvey(s.tickedAt, reached, hasLeader) }
	}
	earlierSurvey := func(s *lagState) { s.finishSurvey(0, true, true) }
	ahead := func(s *lagState) { s.foundAhead(false) }
	aheadWithLeader := func(s *lagState) { s.foundAhead(true) }
	type steps = []func(*lagState)
	for name, row := range map[string]struct {
		steps  steps
		want   lagPhase
		usable bool
	}{
		"running":                     {steps{run, run}, lagCurrent, true},
		"paused":                      {steps{pause, run}, lagCatchingUp, false},
		"caught up":                   {steps{pause, survey(true, true)}, lagCurrent, true},
		"paused during the survey":    {steps{pause, earlierSurvey}, lagCatchingUp, false},
		"no voter responds":           {steps{pause, survey(true, false)}, lagCurrent, true},
		"a voter is ahead":            {steps{ahead}, lagCatchingUp, false},
		"cannot catch up":             {steps{ahead, survey(false, true), aheadWithLeader}, lagBehind, false},
		"catches up late":             {steps{ahead, survey(false, true), survey(true, true)}, lagCurrent, true},
		"quorum down":                 {steps{ahead, survey(false, false), ahead}, lagStranded, true},
		"quorum back":                 {steps{ahead, survey(false, false), aheadWithLeader}, lagCatchingUp, false},
		"paused while quorum is down": {steps{ahead, survey(false, false), pause}, lagCatchingUp, false},
	} {
		var s lagState
		for _, step := range row.steps {
			step(&s)
		}
		if usable := s.usableUntil() > s.tickedAt; s.phase != row.want || usable != row.usable {
			t.Errorf("%s: phase %d and usable %t, want %d and %t", name, s.phase, usable, row.want, row.usable)
		}
	}
}

// The node has applied the voter's index, but its broker does not show it to requests.
func TestSurveyOfABrokerThatStaysBehind(t *testing.T) {
	for name, leaderAfterWait := range map[string]int32{"the quorum works": 1, "the quorum is lost": -1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := registeredNode(t)
				n.options.Self.NodeID, n.lag.changed = 2, make(chan struct{})
				n.lag.state.tickedAt = n.now()
				status, began := n.quorum.Load().Status(), time.Now()
				n.calls.progress = rpc.Handle(&rpc.Endpoint{NodeID: 1}, rpc.Progress, func(context.Context, struct{}) (raftctl.Status, error) {
					if time.Since(began) > 0 {
						status.LeaderID = leaderAfterWait
					}
					return status, nil
				})
				reached, hasLeader := n.awaitVoters(&Services{AwaitIndex: func(ctx context.Context, _ uint64) error {
					if phase, _ := n.updateLag(nil); ctx.Err() == nil && phase != lagCatchingUp {
						t.Error("requests are served during the wait")
					}
					<-ctx.Done()
					return ctx.Err()
				}})
				if reached || hasLeader != (leaderAfterWait >= 0) {
					t.Errorf("reached: %t, has a leader: %t", reached, hasLeader)
				}
			})
		})
	}
}

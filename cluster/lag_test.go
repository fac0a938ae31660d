package cluster

import (
	"testing"
	"time"
)

func TestLagState(t *testing.T) {
	pause := func(s *lagState) { s.tick(s.tickedAt + 4*time.Second) }
	run := func(s *lagState) { s.tick(s.tickedAt + tickGapMax) }
	survey := func(reached, hasLeader bool) func(*lagState) {
		return func(s *lagState) { s.finishSurvey(s.tickedAt, reached, hasLeader) }
	}
	earlierSurvey := func(s *lagState) { s.finishSurvey(0, true, true) }
	ahead := (*lagState).foundAhead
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
		"cannot catch up":             {steps{ahead, survey(false, true), ahead}, lagBehind, false},
		"catches up late":             {steps{ahead, survey(false, true), survey(true, true)}, lagCurrent, true},
		"quorum down":                 {steps{ahead, survey(false, false), ahead}, lagStranded, true},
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

package broker

import (
	"testing"
	"time"

	"ringlog/engine"
)

func TestOnlyInterruptedMovesStartAgain(t *testing.T) {
	log, reopenedLog := new(engine.Log), new(engine.Log)
	idle := moveFacts{attempt: moveAttempt{log: log}}
	type step struct {
		facts moveFacts
		want  moveStep
	}
	for name, steps := range map[string][]step{
		"failed":               {{idle, moveKeep}, {idle, moveKeep}, {idle, moveForget}},
		"failed with its disk": {{idle, moveKeep}, {moveFacts{blocked: true}, moveKeep}, {moveFacts{blocked: true}, moveKeep}, {idle, moveStart}, {idle, moveKeep}},
		"source reopened":      {{moveFacts{attempt: moveAttempt{log: reopenedLog}}, moveStart}},
		"target reopened":      {{moveFacts{attempt: moveAttempt{log, 1}}, moveStart}},
		"void after an outage": {{moveFacts{blocked: true}, moveKeep}, {moveFacts{void: true, attempt: idle.attempt}, moveForget}},
		"void while it runs":   {{moveFacts{running: true, void: true}, moveKeep}},
	} {
		m, now := trackedMove{attempt: idle.attempt}, time.Unix(1, 0)
		for i, s := range steps {
			if got := m.next(s.facts, now); got != s.want {
				t.Errorf("%s, step %d: %d, want %d", name, i, got, s.want)
			}
			now = now.Add(moveFailureGrace / 2)
		}
	}
}

package replication

import (
	"context"
	"errors"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/meta"
)

// acknowledgesAlone reports whether h would acknowledge a stored record that is not committed.
func (r *rig) acknowledgesAlone(h *host) bool {
	r.Helper()
	err := r.await(h, Wait{Acknowledge: h.log.State().Next + 1, Timeout: TickInterval})
	if (err == nil) != (h.node.team.departing.Load() == 0) {
		r.Fatalf("the wait ends with %v, but %d leaders are departing", err, h.node.team.departing.Load())
	}
	return err == nil
}

func (r *rig) untilProposed() {
	r.Helper()
	r.noQuorum = true
	r.until("a proposal", func() bool { return len(r.commands) > 0 })
}

func TestReplacedLeaderDoesNotAcknowledgeAlone(t *testing.T) {
	for name, fail := range map[string]func(*rig, *host){
		"slow disk":  func(_ *rig, h *host) { h.health.Stalled = true },
		"hung shard": func(_ *rig, h *host) { h.health.Stalled, h.stalled = true, true },
		"full disk":  (*rig).fill,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{}, nil)
			old := r.leader()
			fail(r, old)
			r.untilProposed()
			if r.acknowledgesAlone(old) {
				t.Fatal("it acknowledges alone while its request is in flight")
			}
			old.health, old.stalled, old.isolated, r.noQuorum = DiskHealth{}, false, true, false
			r.pass(2 * fullPause)
			if r.leader() == old || r.acknowledgesAlone(old) {
				t.Fatalf("it acknowledges alone before it has the metadata, or still leads: %+v", *r.partition())
			}
			old.isolated = false
			r.turn()
			if team := old.node.team; team.departing.Load() != 0 || team.departed.Load() != 1 {
				t.Errorf("%d departures are running and %d have ended", team.departing.Load(), team.departed.Load())
			}
		})
	}
}

func TestDepartingLeaderWaitsForItsFollowers(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	old := r.leader()
	r.severed = between(1, 2, 3)
	r.check(r.result(old.submit(engine.Append{Batch: plain("a", "1"), LeaderOnly: true})))
	old.health.Stalled = true
	r.until("a departure", func() bool { return old.node.team.departing.Load() > 0 })
	r.pass(departureWait / 2)
	if r.leader() != old {
		t.Fatal("it has left before a follower had its records")
	}
	late := old.submit(engine.Append{Batch: plain("a", "2"), LeaderOnly: true})
	if r.pass(departureWait / 4); late.done {
		t.Fatalf("a new batch has a response without a commit: %v", late.Err)
	}
	r.severed = nil
	r.until("a new leader", func() bool { return r.leader() != old })
	old.health.Stalled = false
	r.expectPrefix("a=1")
}

func TestLeaderResumesIfItsDepartureIsRefused(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	h := r.leader()
	h.health.Stalled = true
	r.untilProposed()
	h.health.Stalled = false
	r.fence(2) // the last copy cannot leave
	r.fence(3)
	r.noQuorum = false
	r.pass(time.Second)
	if r.leader() != h || !r.acknowledgesAlone(h) {
		t.Fatalf("it has not resumed: %+v", *r.partition())
	}
	r.check(r.result(h.submit(engine.Append{Batch: plain("a", "1"), LeaderOnly: true})))
}

func TestDepartureWithAnUnknownOutcomeLastsUntilALaterReport(t *testing.T) {
	for name, ask := range map[string]func(*rig, *host){
		"report": func(r *rig, h *host) {
			propose, proposed := h.node.options.Propose, false
			h.node.options.Propose = func(_ meta.Command, done func(meta.Result, error)) {
				proposed = true
				done(nil, context.DeadlineExceeded)
			}
			h.health.Stalled = true
			r.until("a proposal", func() bool { return proposed })
			h.node.options.Propose, h.health.Stalled = propose, false
		},
		"offline log": func(r *rig, h *host) {
			log, _ := r.partition().Log(h.id)
			done := h.node.Depart(map[meta.LogID]bool{log.ID: true})
			if err := r.await(h, Wait{Acknowledge: 1}); !errors.Is(err, replica.ErrTimedOut) {
				r.Fatalf("a wait during the request ends with %v", err)
			}
			done()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{}, nil)
			h := r.leader()
			r.noQuorum = true
			ask(r, h)
			if r.pass(2 * time.Second); r.acknowledgesAlone(h) {
				t.Fatal("it acknowledges alone although its request may still be committed")
			}
			r.noQuorum = false
			if r.pass(time.Second); r.leader() != h || !r.acknowledgesAlone(h) {
				t.Fatalf("it has not resumed: %+v", *r.partition())
			}
		})
	}
}

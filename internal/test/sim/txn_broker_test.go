package sim

import (
	"slices"

	"ringlog/coord"
	"ringlog/engine"
	"ringlog/internal/txn"
	"ringlog/record"
)

// This file stands in for the broker's part in transactions: verifying batches and delivering markers.

func (s *txnScenario) newMachine(c *coordinator) coord.Machine {
	c.after(0, func() { s.takeDecisions(c) })
	return txn.New(txn.Config{TimeoutMaxMillis: 60_000, ExpirationMillis: 1 << 40})
}

func (s *txnScenario) takeDecisions(c *coordinator) {
	ask(c, &txn.Take{}, func(r *txn.Result) {
		for _, decision := range r.Decisions {
			s.writeMarkers(c, decision)
		}
		c.after(0, func() { s.takeDecisions(c) })
	})
}

func (s *txnScenario) writeMarkers(c *coordinator, d txn.Decision) {
	marker, err := d.Marker.Batch(s.millis())
	s.must(err)
	missing := len(d.Partitions)
	stored := func() {
		if missing--; missing == 0 {
			s.reach(completing, d.Marker.Commit)
			ask(c, &txn.Written{ID: d.ID, Marker: d.Marker}, func(*txn.Result) { s.reach(completed, d.Marker.Commit) })
		}
	}
	for _, h := range s.data {
		if !slices.Contains(d.Partitions, txn.Partition{Topic: h.name}) {
			continue
		}
		s.insist(h, func() bool { return c.running() && c.active() }, func(p *process, respond func(*txn.Result)) {
			s.reach(marking, d.Marker.Commit)
			p.submit(h, nil, engine.Append{Batch: marker}, func(a *engine.Append) {
				if a.Err == nil {
					s.reach(marked, d.Marker.Commit)
					respond(nil)
				}
			})
		}, func(*txn.Result) { c.do(stored) })
	}
}

// appendVerified asks the coordinator before it appends a batch that would open a transaction.
func (s *txnScenario) appendVerified(p *process, h *history, batch record.Batch, add *txn.Add, done func(error)) {
	submit := func(a engine.Append) {
		s.reach(writing, true)
		p.submit(h, nil, a, func(a *engine.Append) {
			if a.Err == nil {
				s.reach(written, true)
				h.checkAcknowledged(batch, a.BaseOffset)
			}
			done(a.Err)
		})
	}
	if p.logs[h].InTransaction(batch.ProducerID(), batch.ProducerEpoch()) {
		submit(engine.Append{Batch: batch})
		return
	}
	p.send(s.state.in(p.view).Leader, func(peer *process) {
		s.add(peer, add, func(r *txn.Result) {
			peer.send(p.id, func(receiver *process) {
				if receiver == p && r.Err == nil {
					submit(engine.Append{Batch: batch, Verified: true, Serial: r.Serial})
				} else if receiver == p {
					done(r.Err)
				}
			})
		})
	})
}

func (s *txnScenario) add(p *process, request *txn.Add, respond func(*txn.Result)) {
	s.reach(adding, true)
	ask(p.coordinators[s.state], request, func(r *txn.Result) {
		s.reach(added, r.Err == nil)
		respond(r)
	})
}

// insist repeats a request to a partition's leader while it is wanted, until the first response arrives.
func (w *world) insist(h *history, wanted func() bool, serve func(*process, func(*txn.Result)), done func(*txn.Result)) {
	settled := false
	respond := func(r *txn.Result) {
		w.transmit(func() {
			if !settled && wanted() {
				settled = true
				done(r)
			}
		})
	}
	var attempt func()
	attempt = func() {
		if !settled && wanted() {
			h.toLeader(func(p *process) { serve(p, respond) })
			w.after(300*ms, attempt)
		}
	}
	attempt()
}

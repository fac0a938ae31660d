package sim

import (
	"errors"
	"slices"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group/coord"
	"ringlog/group/txn"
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

// historyOf takes the priors of one partition.
func (s *txnScenario) historyOf(epoch int16, priors []txn.Prior) *engine.TxnHistory {
	switch {
	case s.withoutHistory:
		return nil
	case priors == nil:
		return &engine.TxnHistory{Epoch: epoch}
	}
	return &engine.TxnHistory{Epoch: epoch, Prior: priors[0].Serial, Unsure: priors[0].Unsure}
}

func (s *txnScenario) writeMarkers(c *coordinator, d txn.Decision) {
	marker, err := d.Marker.Batch(s.millis())
	s.must(err)
	s.decided[d.Marker.Producer.ID] = max(s.decided[d.Marker.Producer.ID], d.Marker.Serial)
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
			priors := d.PriorsOf([]txn.Partition{{Topic: h.name}})
			p.submit(h, nil, engine.Append{Batch: marker, History: s.historyOf(d.Epoch, priors)}, func(a *engine.Append) {
				// This scenario loses no marker. A deposed leader lacks some, but cannot confirm its leadership.
				if lost, ok := errors.AsType[*replica.LostMarkerError](a.Err); ok && lost.LeaderEpoch == h.in(s.image).LeaderEpoch {
					s.violate(falseLoss, "%s rejects the marker %+v: %v", h.name, d.Marker, lost)
				}
				if a.Err == nil {
					s.reach(marked, d.Marker.Commit)
					respond(nil)
				}
			})
		}, func(*txn.Result) { c.do(stored) })
	}
}

// appendVerified asks the coordinator before it appends a batch that would open a transaction, or continue an inherited one.
func (s *txnScenario) appendVerified(p *process, h *history, batch record.Batch, add *txn.Add, done func(error)) {
	submit := func(a engine.Append) {
		s.reach(writing, true)
		p.submit(h, nil, a, func(a *engine.Append) {
			if a.Err == nil {
				s.reach(written, true)
				h.checkAcknowledged(batch, a.BaseOffset)
			}
			if errors.Is(a.Err, replica.ErrInvalidTxnState) && a.Serial > s.decided[batch.ProducerID()] && h.in(s.image).Leader == p.id {
				s.violate(falseLoss, "%s rejects a batch of the open transaction %d of %v", h.name, a.Serial, add.Producer)
			}
			done(a.Err)
		})
	}
	log, unverified := p.logs[h], s.historyOf(0, nil)
	if log.InTransaction(batch.ProducerID(), batch.ProducerEpoch()) && (unverified == nil || !log.InheritedTransaction(batch.ProducerID())) {
		submit(engine.Append{Batch: batch, History: unverified})
		return
	}
	p.send(s.state.in(p.view).Leader, func(peer *process) {
		s.add(peer, add, func(r *txn.Result) {
			peer.send(p.id, func(receiver *process) {
				if receiver == p && r.Err == nil {
					submit(engine.Append{Batch: batch, Verified: true, Serial: r.Serial, History: s.historyOf(add.Producer.Epoch, r.Priors)})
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

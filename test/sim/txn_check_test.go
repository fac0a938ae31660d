package sim

import (
	"slices"

	"ringlog/engine"
	"ringlog/record"
)

// transaction is what its producer knows, and what read-committed consumers have made of its records.
type transaction struct {
	number                int
	commitSent, committed bool
	delivered, skipped    bool
	stored                int // batches in the committed logs at the end
}

// readCommitted consumes a replica up to its last stable offset, filtering as Kafka's clients do.
func (s *txnScenario) readCommitted(p *process, h *history, offset int64, done func()) {
	log := p.logs[h]
	if log == nil || offset >= log.Frontiers().Stable {
		done()
		return
	}
	p.read(engine.ReadPart{Log: log, Offset: offset, Bound: engine.BoundStable}, func(_ *engine.ReadPart, found []record.Batch) {
		if len(found) == 0 {
			return
		}
		found = found[:1+s.random.IntN(len(found))]
		end := found[len(found)-1].LastOffset() + 1
		aborted := log.Aborted(nil, offset, end)
		for _, batch := range found {
			covers := func(a engine.AbortedTxn) bool {
				return a.ProducerID == batch.ProducerID() && a.First <= batch.BaseOffset()
			}
			if h.checkRead(batch); !batch.Control() {
				t, skip := s.owners[string(batch.Payload())], slices.ContainsFunc(aborted, covers)
				t.delivered, t.skipped = t.delivered || !skip, t.skipped || skip
				s.checkOutcome(t)
			} else if kind, _, _ := batch.Marker(); kind == record.ControlAbort {
				aborted = slices.DeleteFunc(aborted, covers)
			}
		}
		s.readCommitted(p, h, end, done)
	})
}

func (s *txnScenario) checkOutcome(t *transaction) {
	if t.delivered && !t.commitSent {
		s.violate(abortedRead, "transaction %+v", *t)
	}
	if t.delivered && t.skipped {
		s.violate(tornTransaction, "transaction %+v", *t)
	}
	if t.committed && t.skipped {
		s.violate(lostWrite, "transaction %+v", *t)
	}
}

// checkTransactions runs when the producers have stopped. It reads every replica in full.
func (s *txnScenario) checkTransactions() {
	for _, h := range s.data {
		for _, id := range h.in(s.image).Replicas {
			p, read := s.hosts[id].process, false
			if s.violated != "" || p == nil || p.logs[h] == nil {
				return
			}
			if !s.until(func() bool { return p.logs[h].Frontiers().Stable == h.committed.end() }) {
				s.violate(stuckTransaction, "%s on broker %d stays at %+v", h.name, id, p.logs[h].Frontiers())
			}
			if s.readCommitted(p, h, 0, func() { read = true }); !s.until(func() bool { return read }) {
				s.violate(liveness, "broker %d cannot read %s", id, h.name)
			}
		}
		for _, batch := range h.committed {
			if !batch.Control() {
				s.owners[string(batch.Payload())].stored++
			}
		}
	}
	for _, t := range s.transactions {
		if s.checkOutcome(t); (t.committed || t.delivered) && (!t.delivered || t.stored != writesPerTransaction) {
			s.violate(lostWrite, "transaction %+v", *t)
		}
	}
}

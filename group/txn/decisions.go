package txn

import (
	"slices"

	"ringlog/group/coord"
)

// Decision is a transaction whose markers have to be written.
type Decision struct {
	ID         string
	Marker     Marker
	Partitions []Partition // read-only
	// Epoch is that of the transaction's batches. Priors has an element for each partition, or is nil.
	Epoch  int16
	Priors []Prior
}

// PriorsOf returns the Priors of some of the decision's partitions.
func (d Decision) PriorsOf(partitions []Partition) (priors []Prior) {
	for i := 0; d.Priors != nil && i < len(partitions); i++ {
		at, _ := slices.BinarySearchFunc(d.Partitions, partitions[i], comparePartitions)
		priors = append(priors, d.Priors[at])
	}
	return priors
}

// forceAbort aborts the open transaction and fences its producer. Only previous may then recover with Init.
func (m *Machine) forceAbort(c call, e *entry, previous Producer) {
	e.Producer.Epoch++
	e.previous, e.forced = previous, true
	m.decide(c, e, false)
}

func (m *Machine) decide(c call, e *entry, commit bool) {
	switch {
	case e.State != Ongoing:
		e.State = CompleteAbort
	case commit:
		e.State = PrepareCommit
	default:
		e.State = PrepareAbort
	}
	m.save(c, e)
	if e.State.prepared() {
		m.decisions = append(m.decisions, e.decision())
	}
}

func (e *entry) decision() Decision {
	return Decision{ID: e.ID, Marker: e.marker(), Partitions: e.Partitions, Epoch: e.writer().Epoch, Priors: e.history.priors(e.Partitions)}
}

func (e *entry) marker() Marker {
	marker := Marker{Producer: e.Producer, Serial: e.serial, Commit: e.State == PrepareCommit}
	if e.previous != NoProducer && e.previous.ID != e.Producer.ID { // this transaction used the last epoch
		marker.Producer = Producer{ID: e.previous.ID, Epoch: epochFinal}
	}
	return marker
}

// requeue offers every incomplete decision again.
func (m *Machine) requeue() {
	m.decisions = nil
	for _, e := range selectEntries(m.open, func(e *entry) bool { return e.State.prepared() }) {
		m.decisions = append(m.decisions, e.decision())
	}
}

// handOver responds to the waiting Take if there is work for it.
func (m *Machine) handOver(effects *coord.Effects) {
	if m.taker != 0 && len(m.decisions) > 0 {
		effects.Answer(m.taker, &Result{Decisions: m.decisions})
		m.taker, m.decisions = 0, nil
	}
}

// Take waits for decisions. It replaces an earlier Take, which gets an empty response.
type Take struct {
	// Again includes incomplete decisions that were taken before.
	Again bool
}

func (r *Take) step(m *Machine, c call) {
	c.effects.Answer(m.taker, &Result{})
	if m.taker = c.Token; r.Again {
		m.requeue()
	}
}

// Written reports that all markers of a decision are committed. It may be late or repeated.
type Written struct {
	ID     string
	Marker Marker
}

func (r *Written) step(m *Machine, c call) {
	c.respond(Result{})
	e := m.entries[r.ID]
	if e == nil || !e.State.prepared() || e.marker() != r.Marker {
		return
	}
	waiters := e.waiters
	e.State, e.Partitions, e.waiters = CompleteAbort, nil, nil
	if r.Marker.Commit {
		e.State = CompleteCommit
	}
	m.save(c, e)
	for _, w := range waiters {
		w.Body.(Request).step(m, call{w.Request, c.now, c.effects})
	}
}

package txn

import (
	"math"
	"slices"

	"ringlog/internal/base/limits"
)

const (
	// storedBytesMax bounds the partition list of a transaction, which has to fit into one record.
	storedBytesMax = 400 << 10
	// partitionsWhenFull is how large transactions may still grow once the memory limit is reached.
	partitionsWhenFull = 64
)

// Init starts a new incarnation of a producer. It fences older ones and aborts their open transaction.
type Init struct {
	ID            string
	TimeoutMillis int32
	// Producer is NoProducer, or the current incarnation when it asks for a new epoch (KIP-360).
	Producer Producer
	// Fresh is an unused producer id, or nil.
	Fresh *int64
	// AbortOnly fails if the producer has ended its transaction itself.
	AbortOnly bool
}

// AbortOnlyTag is the empty tagged field of InitProducerId that sets Init.AbortOnly. Other brokers ignore it.
const AbortOnlyTag = 10_000

func (r *Init) step(m *Machine, c call) {
	e := m.find(r.ID)
	switch {
	case r.ID == "" || len(r.ID) > math.MaxInt16:
		c.reject(ErrInvalidID)
	case r.TimeoutMillis <= 0 || int64(r.TimeoutMillis) > m.config.TimeoutMaxMillis:
		c.reject(ErrInvalidTimeout)
	case r.AbortOnly && (e == nil || e.State != Ongoing && !e.forced):
		c.reject(ErrInvalidState)
	case e == nil && c.Full:
		c.effects.Event("transaction memory limit reached: new transactional ids are rejected", "setting", "ringlog.transactions.max.bytes")
		c.reject(ErrFull)
	case e == nil:
		r.start(m, c, &entry{Status: Status{ID: r.ID, Producer: NoProducer}, previous: NoProducer})
	case r.Producer != NoProducer && r.Producer != e.Producer && r.Producer != e.previous:
		c.reject(ErrFenced)
	case e.State == Ongoing:
		m.forceAbort(c, e, r.Producer)
		e.wait(c)
	case e.State.prepared():
		e.wait(c)
	default:
		r.start(m, c, e)
	}
}

func (r *Init) start(m *Machine, c call, e *entry) {
	floor := m.config.ProducerIDFloor
	if (!e.repeats(r.Producer) || e.Producer.ID < floor) && !e.bump(r.Fresh, floor) {
		c.reject(ErrNeedProducerID)
		return
	}
	e.previous, e.State, e.TimeoutMillis, e.StartMillis = r.Producer, Empty, r.TimeoutMillis, -1
	m.save(c, e)
	c.respond(Result{Producer: e.Producer})
}

// repeats reports whether p has only missed the last epoch bump.
func (e *entry) repeats(p Producer) bool {
	return e != nil && p != NoProducer && p == e.previous && e.Producer.Epoch != epochFinal
}

// bump moves to the next epoch, or to a fresh producer id when the epochs are exhausted or the id is below floor.
// It fails if it lacks one.
func (e *entry) bump(fresh *int64, floor int64) bool {
	switch {
	case e.Producer != NoProducer && e.Producer.ID >= floor && e.Producer.Epoch < epochFinal-1:
		e.Producer.Epoch++
	case fresh != nil:
		e.Producer = Producer{ID: *fresh}
	default:
		return false
	}
	return true
}

// check returns an error unless p is the current incarnation. e may be nil.
func (e *entry) check(p Producer) error {
	switch {
	case e == nil || p.ID < 0 || p.ID != e.Producer.ID && p.ID != e.previous.ID:
		return ErrProducerMapping
	case p != e.Producer || p.Epoch == epochFinal:
		return ErrFenced
	}
	return nil
}

// wait postpones a request until the prepared transaction is complete, which spares the client a back-off.
func (e *entry) wait(c call) {
	if limits.TransactionWaiters.CountIf(len(e.waiters) == waitersMax) {
		c.reject(ErrConcurrent)
		return
	}
	e.waiters = append(e.waiters, c)
}

// Add adds partitions to the open transaction, and begins one if there is none.
type Add struct {
	ID         string
	Producer   Producer
	Partitions []Partition
	// VerifyOnly fails unless all partitions were added before (KIP-890).
	VerifyOnly bool
}

func (r *Add) step(m *Machine, c call) {
	e := m.find(r.ID)
	missing := func(p Partition) bool {
		_, found := slices.BinarySearchFunc(e.Partitions, p, comparePartitions)
		return !found || e.State != Ongoing
	}
	switch err := e.check(r.Producer); {
	case err != nil:
		c.reject(err)
	case !slices.ContainsFunc(r.Partitions, missing):
		c.respond(Result{Serial: e.serial, Priors: e.history.priors(r.Partitions)})
	case r.VerifyOnly && !slices.ContainsFunc(r.Partitions, func(p Partition) bool { return !missing(p) }):
		c.reject(ErrInvalidState)
	case r.VerifyOnly:
		c.respond(Result{Err: ErrInvalidState, Serial: e.serial, Priors: e.history.priors(r.Partitions), Verified: slices.DeleteFunc(slices.Clone(r.Partitions), missing)})
	case e.State.prepared():
		e.wait(c)
	default:
		r.extend(m, c, e)
	}
}

func (r *Add) extend(m *Machine, c call, e *entry) {
	partitions := slices.Concat(e.Partitions, r.Partitions)
	slices.SortFunc(partitions, comparePartitions)
	partitions = slices.Compact(partitions)
	switch {
	case storedBytes(partitions) > storedBytesMax:
		c.reject(ErrTooLarge)
		return
	case c.Full && len(partitions) > partitionsWhenFull:
		c.reject(ErrFull)
		return
	case e.State != Ongoing:
		e.State, e.StartMillis, e.previous = Ongoing, c.now, NoProducer
		e.serial++
	}
	e.Partitions = slices.Clone(partitions) // without the capacity of duplicates
	m.save(c, e)
	c.respond(Result{Serial: e.serial, Priors: e.history.priors(r.Partitions)})
}

// End commits or aborts the open transaction. The response means that the decision is durable; markers follow.
type End struct {
	ID       string
	Producer Producer
	Commit   bool
	// Bump gives the producer a new epoch for its next transaction (KIP-890).
	Bump bool
	// Fresh is an unused producer id, or nil.
	Fresh *int64
}

func (r *End) step(m *Machine, c call) {
	e := m.find(r.ID)
	err := e.check(r.Producer)
	repeated := r.Bump && e.repeats(r.Producer) || !r.Bump && err == nil
	switch {
	case repeated && e.State.decided(r.Commit):
		c.respond(Result{Producer: e.Producer})
	case repeated && e.State.decided(!r.Commit) && !e.forced:
		c.reject(ErrInvalidState)
	case err == ErrFenced && r.Bump && r.Commit && e.forced && r.Producer == e.previous && e.State.decided(false):
		c.reject(ErrAborted)
	case err != nil:
		c.reject(err)
	case e.State != Ongoing && (r.Commit || !r.Bump): // with Bump, a client may abort without knowing whether it began
		c.reject(ErrInvalidState)
	case e.State.prepared():
		e.wait(c)
	case r.Bump && !e.bump(r.Fresh, m.config.ProducerIDFloor):
		c.reject(ErrNeedProducerID)
	default:
		if e.forced = false; r.Bump {
			e.previous = r.Producer
		}
		m.decide(c, e, r.Commit)
		c.respond(Result{Producer: e.Producer})
	}
}

// Describe returns the status of one id.
type Describe struct{ ID string }

func (r *Describe) step(m *Machine, c call) {
	if e := m.find(r.ID); e != nil {
		c.respond(Result{Statuses: []Status{e.Status}})
		return
	}
	c.reject(ErrUnknownID)
}

// List returns the status of all ids, or of those with an open transaction. Only the latter are sorted.
type List struct{ OpenOnly bool }

func (r *List) step(m *Machine, c call) {
	entries, rows := m.entries, m.idle.rows
	if r.OpenOnly {
		entries, rows = m.open, nil
	}
	statuses := make([]Status, 0, len(entries)+len(rows))
	for _, e := range selectEntries(entries, func(*entry) bool { return true }) {
		statuses = append(statuses, e.Status)
	}
	for i := range rows {
		statuses = append(statuses, rows[i].status())
	}
	c.respond(Result{Statuses: statuses})
}

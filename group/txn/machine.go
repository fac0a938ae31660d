package txn

import (
	"math"
	"slices"
	"strings"

	"ringlog/group/coord"
	"ringlog/internal/base/planted"
)

const (
	// checkMillis is the interval at which open transactions are checked for timeouts.
	checkMillis = 500
	// waitMillis and waitersMax bound the requests of one id that wait for its previous transaction to complete.
	waitMillis, waitersMax = 1000, 128
	// Approximate memory, without text.
	entryBytes, partitionBytes = 256, 32
)

// Config holds the coordinator's settings.
type Config struct {
	TimeoutMaxMillis int64 // transaction.max.timeout.ms
	ExpirationMillis int64 // transactional.id.expiration.ms
	// ProducerIDFloor is the lowest producer id that may get a new epoch. Lower ones are replaced instead.
	ProducerIDFloor int64
}

// Status describes a transactional id.
type Status struct {
	ID            string
	Producer      Producer
	State         State
	TimeoutMillis int32
	StartMillis   int64       // of the last transaction, or -1
	Partitions    []Partition // sorted; replaced, never modified
}

// entry is everything known about a transactional id.
type entry struct {
	Status
	// previous may repeat the request that replaced it, until the next transaction begins.
	previous Producer
	serial   int32
	// forced says that the coordinator, not the producer, ended the last transaction.
	forced        bool
	updatedMillis int64

	heldBytes int64
	waiters   []call
	history   history
}

// Machine coordinates the transactional ids of one partition.
type Machine struct {
	config Config
	// An id is either in entries or in idle. open is a subset of entries.
	entries   map[string]*entry
	open      map[string]*entry
	idle      idleTable
	heldBytes int64 // of entries
	// historyBytes is that of entries. No history is part of HeldBytes, so that it rejects no request.
	historyBytes int64

	decisions []Decision // not taken yet
	taker     uint64     // token of the waiting Take, or 0

	checkAt, expireAt int64
	expiryPaused      bool
	// unswept is how many of the first rows of idle the current sweep has yet to visit.
	unswept int
}

// New returns a machine whose log has not been replayed yet.
func New(config Config) *Machine {
	return &Machine{config: config, entries: map[string]*entry{}, open: map[string]*entry{}, idle: idleTable{index: map[string]int32{}}}
}

// Request is a pointer to one of this package's request types.
type Request interface{ step(*Machine, call) }

// call is a request with the context of its step.
type call struct {
	coord.Request
	now     int64
	effects *coord.Effects
}

// Result is the response to every Request.
type Result struct {
	Err       error
	Producer  Producer    // Init, End: what the client continues with
	Serial    int32       // Add: of the open transaction
	Verified  []Partition // Add with VerifyOnly and ErrInvalidState: the partitions that do belong to the transaction
	Priors    []Prior     // Add: for each partition of the request, or nil
	Decisions []Decision  // Take
	Statuses  []Status    // Describe, List
}

func (c call) respond(r Result) { c.effects.Answer(c.Token, &r) }
func (c call) reject(err error) { c.respond(Result{Err: err}) }

// Loaded implements coord.Machine.
func (m *Machine) Loaded(nowMillis int64, _ *coord.Effects) {
	for _, e := range m.open { // any order: entries are independent, and requeue sorts
		e.StartMillis = min(e.StartMillis, nowMillis) // the last coordinator's clock may have been ahead
		if planted.AbortPreparedCommit.On() && e.State == PrepareCommit {
			e.State = PrepareAbort
		}
	}
	m.checkAt, m.expireAt = nowMillis, nowMillis
	m.requeue()
}

// Step implements coord.Machine.
func (m *Machine) Step(nowMillis int64, r coord.Request, effects *coord.Effects) {
	if len(m.open) == 0 {
		m.checkAt = nowMillis + checkMillis
	}
	r.Body.(Request).step(m, call{r, nowMillis, effects})
	m.handOver(effects)
}

// Tick implements coord.Machine.
func (m *Machine) Tick(nowMillis int64, effects *coord.Effects) {
	c := call{now: nowMillis, effects: effects}
	m.checkAt = nowMillis + checkMillis
	timedOut := func(e *entry) bool { return e.State == Ongoing && nowMillis-e.StartMillis >= int64(e.TimeoutMillis) }
	for _, e := range selectEntries(m.open, timedOut) {
		effects.Event("transaction timed out and is aborted", "transactional_id", e.ID[:min(len(e.ID), 256)], "timeout_ms", e.TimeoutMillis)
		m.forceAbort(c, e, e.Producer)
	}
	for _, e := range selectEntries(m.open, func(e *entry) bool { return len(e.waiters) > 0 }) {
		for ; len(e.waiters) > 0 && nowMillis-e.waiters[0].now >= waitMillis; e.waiters = e.waiters[1:] {
			effects.Answer(e.waiters[0].Token, &Result{Err: ErrConcurrent})
		}
	}
	if nowMillis >= m.expireAt {
		m.expire(c)
	}
	m.handOver(effects)
}

// PauseExpiry implements coord.Machine.
func (m *Machine) PauseExpiry(paused bool) { m.expiryPaused = paused }

// SetExpiration is the notice that Config.ExpirationMillis has changed.
type SetExpiration struct{ Millis int64 }

func (r *SetExpiration) step(m *Machine, _ call) { m.config.ExpirationMillis = r.Millis }

// NextMillis implements coord.Machine.
func (m *Machine) NextMillis() int64 {
	switch {
	case len(m.open) > 0:
		return min(m.checkAt, m.expireAt)
	case len(m.entries)+len(m.idle.rows) > 0:
		return m.expireAt
	}
	return math.MaxInt64
}

// ClockSet implements coord.Machine.
func (m *Machine) ClockSet(nowMillis, jumpMillis int64) {
	m.checkAt += jumpMillis
	m.expireAt += jumpMillis
	// An entry from the log may have the right time already, so a jump back makes none older.
	move := func(updatedMillis *int64) { *updatedMillis = min(*updatedMillis+max(jumpMillis, 0), nowMillis) }
	for _, e := range m.entries { // any order: entries are independent
		move(&e.updatedMillis)
	}
	for i := range m.idle.rows {
		move(&m.idle.rows[i].updatedMillis)
	}
	for _, e := range m.open { // any order
		e.StartMillis += jumpMillis
		for i := range e.waiters {
			e.waiters[i].now += jumpMillis
		}
	}
}

// HeldBytes implements coord.Machine.
func (m *Machine) HeldBytes() int64 { return m.heldBytes + m.idle.bytes }

// save logs a changed entry.
func (m *Machine) save(c call, e *entry) {
	e.updatedMillis = c.now
	m.put(e)
	c.effects.Append(coord.Record{Key: encodeKey(e.ID), Value: e.encode(), TimestampMillis: c.now})
}

func (m *Machine) put(e *entry) {
	if old := m.find(e.ID); old != nil {
		e.history = old.history
	}
	m.remove(e.ID)
	e.history = e.history.advance(e)
	e.heldBytes = int64(entryBytes + len(e.ID) + partitionBytes*len(e.Partitions) + storedBytes(e.Partitions))
	m.heldBytes += e.heldBytes
	m.entries[e.ID] = e
	if e.State.Open() {
		m.open[e.ID] = e
	}
	m.historyBytes += e.history.bytes
	switch {
	case m.allHistoryBytes() > historyBytesMax:
		m.shrinkHistories()
	case len(m.entries)-len(m.open) > recentMax:
		m.packOlderHalf()
	}
}

func (m *Machine) remove(id string) {
	if e := m.entries[id]; e != nil {
		m.heldBytes -= e.heldBytes
		m.historyBytes -= e.history.bytes
		delete(m.entries, id)
		delete(m.open, id)
	} else {
		m.idle.remove(id)
	}
}

// selectEntries returns the matching entries in the order of their ids.
func selectEntries(entries map[string]*entry, match func(*entry) bool) (selected []*entry) {
	for _, e := range entries { // any order: sorted below
		if match(e) {
			selected = append(selected, e)
		}
	}
	slices.SortFunc(selected, func(a, b *entry) int { return strings.Compare(a.ID, b.ID) })
	return selected
}

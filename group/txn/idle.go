package txn

import (
	"cmp"
	"slices"

	"ringlog/group/coord"
)

// Some stream jobs take a new transactional id for each checkpoint, so nearly all ids only wait for their expiry. A machine
// keeps an entry for those that are open or recently used, and packs the others into an idleTable. A packed id keeps all
// that the log stores, and its history while there is room for it.
const (
	// recentMax is how many entries without an open transaction a machine keeps. Above it, the older half is packed.
	recentMax = 1024
	// idleBytes is the approximate memory of a packed id, without its text.
	idleBytes = 128

	// expiryCheckMillis is the longest interval between sweeps for expired ids.
	expiryCheckMillis = 600_000
	// One step of a sweep is bounded in packed ids visited, tombstones and their bytes. Requests run in the pause after it.
	sweepVisitsMax, expiriesMax, expiryBytesMax = 16_384, 128, 128 << 10
	sweepPauseMillis                            = 50
)

// idleEntry is an entry without an open transaction, in 72 bytes.
type idleEntry struct {
	id                         string
	history                    *packedHistory // or nil
	producerID, previousID     int64
	startMillis, updatedMillis int64
	timeoutMillis, serial      int32
	epoch, previousEpoch       int16
	state                      State
	forced                     bool
}

func (e *entry) pack() idleEntry {
	return idleEntry{e.ID, nil, e.Producer.ID, e.previous.ID, e.StartMillis, e.updatedMillis, e.TimeoutMillis, e.serial, e.Producer.Epoch, e.previous.Epoch, e.State, e.forced}
}

func (p *idleEntry) status() Status {
	return Status{ID: p.id, Producer: Producer{p.producerID, p.epoch}, State: p.state, TimeoutMillis: p.timeoutMillis, StartMillis: p.startMillis}
}

func (p *idleEntry) unpack() *entry {
	e := &entry{Status: p.status(), previous: Producer{p.previousID, p.previousEpoch}, serial: p.serial, forced: p.forced, updatedMillis: p.updatedMillis}
	if p.history != nil {
		e.history = p.history.unpack(e.Producer, e.serial)
	} else {
		e.history = e.history.advance(e)
	}
	return e
}

// idleTable holds packed ids.
type idleTable struct {
	rows  []idleEntry
	index map[string]int32
	bytes int64 // without histories

	histories packedHistories
}

func (t *idleTable) add(row idleEntry) {
	t.index[row.id] = int32(len(t.rows))
	t.rows = append(t.rows, row)
	t.bytes += int64(idleBytes + len(row.id))
}

// remove moves the last row into the gap, so a walk from the end misses no row.
func (t *idleTable) remove(id string) {
	at, found := t.index[id]
	if !found {
		return
	}
	t.histories.release(t.rows[at].history)
	last := len(t.rows) - 1
	t.rows[at] = t.rows[last]
	t.index[t.rows[at].id] = at
	t.rows = slices.Delete(t.rows, last, last+1)
	delete(t.index, id)
	t.bytes -= int64(idleBytes + len(id))
	if len(t.rows) < cap(t.rows)/8 { // neither slices nor maps shrink by themselves
		rows := t.rows
		*t = idleTable{index: make(map[string]int32, len(rows)), histories: t.histories}
		for _, row := range rows {
			t.add(row)
		}
	}
}

// forgetHistories drops the histories that match.
func (t *idleTable) forgetHistories(match func(*packedHistory) bool) {
	for i := range t.rows {
		if row := &t.rows[i]; row.history != nil && match(row.history) {
			t.histories.release(row.history)
			row.history = nil
		}
	}
}

// find returns the entry of an id, or nil. That of a packed id is a copy until it is saved.
func (m *Machine) find(id string) *entry {
	if e := m.entries[id]; e != nil {
		return e
	}
	if at, found := m.idle.index[id]; found {
		return m.idle.rows[at].unpack()
	}
	return nil
}

// packOlderHalf packs the less recently used half of the entries without an open transaction.
func (m *Machine) packOlderHalf() {
	closed := selectEntries(m.entries, func(e *entry) bool { return !e.State.Open() })
	slices.SortStableFunc(closed, func(a, b *entry) int { return cmp.Compare(a.updatedMillis, b.updatedMillis) })
	for _, e := range closed[:len(closed)/2] {
		m.packEntry(e)
	}
}

func (m *Machine) packEntry(e *entry) {
	row := e.pack()
	row.history = m.idle.histories.acquire(e.history)
	m.remove(e.ID)
	m.idle.add(row)
}

// expire takes one step of the sweep that removes the ids which have been idle for too long.
func (m *Machine) expire(c call) {
	m.expireAt = c.now + min(max(m.config.ExpirationMillis, checkMillis), expiryCheckMillis)
	if m.expiryPaused {
		return
	}
	expired := func(updatedMillis int64) bool { return c.now-updatedMillis >= m.config.ExpirationMillis }
	if m.unswept == 0 {
		for _, e := range selectEntries(m.entries, func(e *entry) bool { return !e.State.Open() && expired(e.updatedMillis) }) {
			m.packEntry(e)
		}
		m.unswept = len(m.idle.rows)
	}
	m.unswept = min(m.unswept, len(m.idle.rows))
	for visits, count, bytes := 0, 0, 0; m.unswept > 0; visits++ {
		if visits == sweepVisitsMax || count == expiriesMax || bytes >= expiryBytesMax {
			m.expireAt = c.now + sweepPauseMillis
			return
		}
		m.unswept--
		if row := m.idle.rows[m.unswept]; expired(row.updatedMillis) {
			m.idle.remove(row.id)
			c.effects.Append(coord.Record{Key: encodeKey(row.id), TimestampMillis: c.now})
			count, bytes = count+1, bytes+len(row.id)
		}
	}
}

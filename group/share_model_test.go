package group

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ringlog/group/share"
	"ringlog/meta"
)

// The invariants of share groups, each with the planted bugs that must break it:
//
//   - accepted-once: no later owner delivers a record after a confirmed accept. Planted: an accept is confirmed before
//     it is stored.
//   - nothing-skipped: every record is accepted, dead-lettered or removed from the log. Planted: locked records are not
//     stored; state outlives a truncation.
//   - exclusive-lock: locks do not overlap, and only the holder acknowledges. Planted: the holder is ignored.
//   - delivery-count: counts do not fall and do not exceed the limit. Planted: exhausted records are released.
//   - stale-store: stores of earlier owners and reordered stores change nothing. Planted: the token is ignored; the
//     sequence number is ignored.
//   - committed-only: uncommitted and aborted records are not delivered. Planted: aborted batches are not skipped.
//   - dead-letter: every confirmed reject reaches the dead-letter topic. Planted: pending letters are not stored.
//   - due-time: nothing is delivered before it is due. Planted: due times are not stored.
//   - bounded: unfinished records are limited, and the lag reaches zero. Planted: the lock limit is ignored.
//   - key-order: a record waits for earlier ones of its key. Planted: keys are ignored.
const (
	acceptedOnce   = "accepted-once"
	nothingSkipped = "nothing-skipped"
	exclusiveLock  = "exclusive-lock"
	deliveryCount  = "delivery-count"
	staleStore     = "stale-store"
	committedOnly  = "committed-only"
	deadLetter     = "dead-letter"
	dueTime        = "due-time"
	bounded        = "bounded"
	keyOrder       = "key-order"
)

const modelBatchMax = 5

// modelRecord is a record of the log with what clients have seen of it.
type modelRecord struct {
	key              uint64
	batch            int64 // first offset of its batch
	epoch            int32
	aborted, removed bool
	modelFacts
}

type modelFacts struct {
	// worked and lettered count whether or not the owner could store them.
	worked, lettered, redriven bool
	confirmed                  []modelVerdict
}

// modelVerdict is an acknowledgement that an owner has applied.
type modelVerdict struct {
	record    *modelRecord
	kind      share.AckType
	owner     int32
	sequence  uint64
	count     int16
	dueMillis int64
}

type modelLock struct {
	holder      share.Holder
	count       int16
	untilMillis int64
}

// modelOwner is a partition leader, which may have been deposed without knowing it.
type modelOwner struct {
	*share.Partition
	epoch   int32
	token   uint64
	locks   map[int64]modelLock
	pending []modelVerdict
}

type modelStore struct {
	from *modelOwner
	ShareState
}

// shareModel drives share-partitions and their real coordinator as the broker does, over a faulty network.
type shareModel struct {
	*offsetsRig
	random   *rand.Rand
	settings share.Settings
	// parks says that waiting jobs are parked, and so not limited by the record locks.
	parks   bool
	records []*modelRecord
	// The log is readable from start to end, and the group began at initial.
	start, end, initial int64

	epoch  int32
	owners []*modelOwner
	flying []modelStore
	// storedToken and storedSequence are what the coordinator must have.
	storedToken, storedSequence uint64
	// loggedToken and loggedSequence are what it must have after a restart.
	loggedToken, loggedSequence uint64
	violations                  map[string]string
}

var modelTopic = meta.TopicID{1}

func runShareModel(t *testing.T, seed uint64) (violations map[string]string) {
	m := &shareModel{offsetsRig: newShareRig(t), random: rand.New(rand.NewPCG(seed, 0)), violations: map[string]string{}}
	m.settings = share.Settings{LockMillis: 1000, DeliveryLimit: 4, RecordLocks: 12, BackoffMillis: int64(seed % 3 * 100), BackoffMaxMillis: 500,
		Ordered: seed%2 == 0, DeadLetters: true, Renew: true}
	m.parks = seed%8 < 6
	m.heartbeat("m", JoinEpoch, "jobs")
	m.load()
	for range 400 {
		m.step()
	}
	m.drain()
	return m.violations
}

func (m *shareModel) require(holds bool, invariant, format string, values ...any) {
	if _, known := m.violations[invariant]; !holds && !known {
		m.violations[invariant] = fmt.Sprintf(format, values...)
	}
}

func (m *shareModel) step() {
	o := m.owners[len(m.owners)-1]
	if m.random.IntN(6) == 0 {
		o = m.owners[m.random.IntN(len(m.owners))]
	}
	o.Tick(m.now)
	holder := share.Holder(1 + m.random.IntN(3))
	switch n := m.random.IntN(200); {
	case n < 20:
		m.produce()
	case n < 60:
		m.fetch(o, holder)
	case n < 105:
		m.acknowledge(o, holder)
	case n < 130:
		m.send(o)
	case n < 160 && len(m.flying) > 0:
		at := m.random.IntN(len(m.flying))
		s := m.flying[at]
		if m.random.IntN(5) > 0 { // or it arrives again
			m.flying = slices.Delete(m.flying, at, at+1)
		}
		m.deliver(s, m.random.IntN(5) > 0)
	case n < 178:
		m.now += m.random.Int64N(300)
	case n < 184:
		m.writeLetters(o, m.random.IntN(4) > 0)
	case n < 186:
		o.ReleaseAll(holder)
		for offset, lock := range o.locks {
			if lock.holder == holder {
				delete(o.locks, offset)
			}
		}
	case n < 191:
		m.load()
	case n < 192:
		m.restart()
		m.storedToken, m.storedSequence = m.loggedToken, m.loggedSequence
	default:
		m.disturb(o)
	}
	s := o.Status(m.now, 0)
	limited := s.Lag()
	if len(o.WaitingPages()) > 0 {
		limited = s.InFlight + s.DeadPending
	}
	m.require(limited <= 2*m.settings.RecordLocks+modelBatchMax, bounded, "unfinished: %+v", s)
}

func (m *shareModel) produce() {
	m.end = int64(len(m.records)) // the new batch is not committed yet
	aborted := m.random.IntN(8) == 0
	for range 1 + m.random.IntN(modelBatchMax) {
		m.records = append(m.records, &modelRecord{key: m.random.Uint64N(6), batch: m.end, epoch: m.epoch, aborted: aborted})
	}
}

// disturb changes the log or the group's position.
func (m *shareModel) disturb(o *modelOwner) {
	if m.start == m.end {
		return
	}
	offset := m.start + m.random.Int64N(m.end-m.start)
	switch r, n := m.records[offset], m.random.IntN(16); {
	case n < 6:
		r.removed = true
	case n < 8:
		m.start = min(m.start+3, m.end)
	case n < 13 && r.lettered:
		r.redriven = true
		o.Redrive(share.Redrive{Offsets: []int64{offset}}, m.start, offset+1)
	case n == 13 && r.batch > max(m.start, m.initial): // an unclean election
		m.records, m.end, m.owners = m.records[:r.batch], r.batch, nil
		m.load()
	case n == 14:
		m.reset()
	}
}

func (m *shareModel) reset() {
	m.heartbeat("m", LeaveEpoch)
	var request any = &AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: modelTopic, Offset: m.start}}}
	if m.random.IntN(2) == 0 {
		request = &DeleteShareOffsets{GroupID: "workers", Topics: []meta.TopicID{modelTopic}}
	}
	if err := m.ask(request).(*ShareOffsetsChanged).Err; err != nil {
		m.Fatal(err)
	}
	m.storedToken, m.loggedToken, m.initial = 0, 0, m.start
	for _, o := range m.owners {
		m.send(o)
		m.deliver(m.flying[len(m.flying)-1], false)
		o.pending = nil
	}
	for _, s := range m.flying {
		s.from.pending = nil
	}
	for _, r := range m.records {
		r.modelFacts = modelFacts{}
	}
	m.owners = nil
	m.heartbeat("m", JoinEpoch, "jobs")
	m.load()
}

func (m *shareModel) load() {
	m.epoch++
	o := &modelOwner{Partition: share.New(m.initial, -1), epoch: m.epoch, token: m.random.Uint64() | 1, locks: map[int64]modelLock{}}
	loaded := m.ask(&LoadShare{GroupID: "workers", Topic: modelTopic, LeaderEpoch: o.epoch, Token: o.token}).(*ShareLoaded)
	err := loaded.Err
	if len(loaded.Snapshot) > 0 {
		o.Partition, err = share.Restore(loaded.Snapshot)
	}
	if err != nil {
		m.Fatal(err)
	}
	o.RestoreWaiting(loaded.Waiting)
	m.require(len(o.WaitingChanges()) == 0, staleStore, "the pages of waiting jobs do not match the snapshot")
	o.KeepWaiting = m.parks
	if _, epoch := o.Position(); epoch >= 0 {
		if at := slices.IndexFunc(m.records, func(r *modelRecord) bool { return r.epoch > epoch }); at >= 0 {
			o.Truncate(int64(at))
		}
	}
	o.Truncate(int64(len(m.records)))
	o.Configure(m.now, m.settings)
	m.owners, m.storedToken, m.storedSequence = append(m.owners, o), o.token, 0
	if !share.LacksEpoch(loaded.Snapshot) {
		m.loggedToken, m.loggedSequence = o.token, 0
	}
}

func (m *shareModel) send(o *modelOwner) {
	s := modelStore{o, ShareState{Topic: modelTopic, Token: o.token, Waiting: o.WaitingChanges()}}
	s.Snapshot, s.Sequence = o.Snapshot()
	m.flying = append(m.flying, s)
}

func (m *shareModel) stored() (snapshot []byte) {
	for _, s := range m.ask(&ListShareStates{GroupID: "workers"}).(*ShareStates).States {
		snapshot = s.Snapshot
	}
	return snapshot
}

// deliver hands a store to the coordinator. Its answer may be lost.
func (m *shareModel) deliver(s modelStore, answered bool) {
	before := m.stored()
	fenced := m.ask(&StoreShare{GroupID: "workers", States: []ShareState{s.ShareState}}).(*ShareStored).Fenced[0]
	m.require(fenced == (s.Token != m.storedToken), staleStore, "fenced is %t for the owner of epoch %d in epoch %d", fenced, s.from.epoch, m.epoch)
	if s.Token != m.storedToken || s.Sequence < m.storedSequence {
		m.require(bytes.Equal(before, m.stored()), staleStore, "store %d of epoch %d has changed the state", s.Sequence, s.from.epoch)
	} else {
		m.storedSequence, m.loggedToken, m.loggedSequence = s.Sequence, s.Token, s.Sequence
	}
	if answered && !fenced {
		s.from.Commit(s.Sequence)
		m.confirm(s.from)
	}
}

func (m *shareModel) confirm(o *modelOwner) {
	o.pending = slices.DeleteFunc(o.pending, func(v modelVerdict) bool {
		if o.Committed(v.sequence) {
			v.record.confirmed = append(v.record.confirmed, v)
		}
		return o.Committed(v.sequence)
	})
}

// batchAt describes the first batch at or after offset that has records, or else the last one.
func (m *shareModel) batchAt(offset int64) *share.Batch {
	first := m.records[offset]
	b := &share.Batch{First: first.batch, Last: first.batch - 1, Epoch: first.epoch, Skip: first.aborted}
	for _, r := range m.records[b.First:] {
		if r.batch != b.First {
			break
		}
		if b.Last++; !r.removed {
			b.Records = append(b.Records, share.Record{Offset: b.Last, Key: r.key})
		}
	}
	if len(b.Records) == 0 && b.Last+1 < m.end {
		return m.batchAt(b.Last + 1)
	}
	if b.Skip = b.Skip || len(b.Records) == 0; !m.settings.Ordered && int64(len(b.Records)) == b.Last-b.First+1 {
		b.Records = nil
	}
	return b
}

func (m *shareModel) fetch(o *modelOwner, holder share.Holder) (acquired []share.Acquired) {
	request := share.Request{Holder: holder, Records: 1 + m.random.Int64N(8), Exact: m.random.IntN(2) == 0}
	o.Trim(m.start)
	for from, more := int64(0), true; more; {
		offset, ok := o.Want(from, m.end)
		if !ok {
			break
		}
		b := m.batchAt(offset)
		acquired, more = o.Acquire(offset, b, &request, acquired)
		from = b.Last + 1
	}
	for _, a := range acquired {
		for offset := a.First; offset <= a.Last; offset++ {
			m.delivered(o, offset, a.Count)
			o.locks[offset] = modelLock{holder, a.Count, m.now + m.settings.LockMillis}
		}
	}
	return acquired
}

func (m *shareModel) needsWork(offset int64) bool {
	r := m.records[offset]
	return offset >= m.start && !r.aborted && !r.removed && !r.worked && !r.lettered
}

func (m *shareModel) delivered(o *modelOwner, offset int64, count int16) {
	r := m.records[offset]
	m.require(m.start <= offset && offset < m.end && !r.aborted && !r.removed, committedOnly, "offset %d was delivered: %+v", offset, r)
	m.require(o.locks[offset].untilMillis <= m.now, exclusiveLock, "offset %d is locked twice", offset)
	m.require(count <= m.settings.DeliveryLimit, deliveryCount, "delivery %d of offset %d", count, offset)
	for _, v := range r.confirmed {
		if v.owner <= o.epoch && !r.redriven {
			m.require(v.kind != share.Accept, acceptedOnce, "offset %d was accepted in epoch %d and delivered in %d", offset, v.owner, o.epoch)
			m.require(v.kind != share.Reject && count > v.count, deliveryCount, "delivery %d of offset %d follows %+v", count, offset, v)
			m.require(m.now >= v.dueMillis, dueTime, "offset %d was delivered %d ms early", offset, v.dueMillis-m.now)
		}
	}
	for earlier := m.initial; m.settings.Ordered && r.key != 0 && earlier < offset; earlier++ {
		m.require(m.records[earlier].key != r.key || !m.needsWork(earlier), keyOrder, "offset %d overtook %d", offset, earlier)
	}
}

// acknowledge picks a range that some worker has had, not always holder.
func (m *shareModel) acknowledge(o *modelOwner, holder share.Holder) {
	var offsets []int64
	for offset := range m.end {
		if _, ok := o.locks[offset]; ok {
			offsets = append(offsets, offset)
		}
	}
	if len(offsets) == 0 {
		return
	}
	first := offsets[m.random.IntN(len(offsets))]
	if m.random.IntN(8) > 0 {
		holder = o.locks[first].holder
	}
	kinds := []share.AckType{share.Accept, share.Accept, share.Release, share.Release, share.Release, share.Reject, share.Renew, share.Postpone, share.Postpone}
	ack := share.Ack{First: first, Last: first + m.random.Int64N(5)/3, Type: kinds[m.random.IntN(len(kinds))]}
	if ack.Type == share.Postpone {
		ack.DelayMillis = m.random.Int64N(4) * 300
	}
	m.apply(o, holder, ack)
}

func (m *shareModel) apply(o *modelOwner, holder share.Holder, ack share.Ack) {
	held := true
	for offset := ack.First; offset <= ack.Last; offset++ {
		held = held && o.locks[offset].holder == holder && o.locks[offset].untilMillis > m.now
	}
	sequence, err := o.Acknowledge(holder, []share.Ack{ack})
	m.require(held == (err == nil), exclusiveLock, "%+v by a worker for which held is %t: %v", ack, held, err)
	for offset := ack.First; offset <= ack.Last; offset++ {
		lock := o.locks[offset]
		if err == nil && ack.Type == share.Renew {
			lock.untilMillis = m.now + m.settings.LockMillis
			o.locks[offset] = lock
			continue
		}
		if err == nil || lock.untilMillis <= m.now {
			delete(o.locks, offset)
		}
		if err != nil {
			continue
		}
		v := modelVerdict{record: m.records[offset], kind: ack.Type, owner: o.epoch, sequence: sequence, count: lock.count}
		if ack.Type == share.Release {
			v.dueMillis = m.now + min(m.settings.BackoffMillis<<max(lock.count-1, 0), m.settings.BackoffMaxMillis)
		}
		if ack.Type == share.Postpone {
			v.count--
			v.dueMillis = m.now + ack.DelayMillis
		}
		v.record.worked = v.record.worked || ack.Type == share.Accept
		o.pending = append(o.pending, v)
	}
	m.confirm(o)
}

func (m *shareModel) writeLetters(o *modelOwner, answered bool) {
	letters := o.Letters(3)
	for _, l := range letters {
		if l.Offset < int64(len(m.records)) { // always, unless a planted bug has kept truncated state
			m.records[l.Offset].lettered = true
		}
	}
	if answered {
		o.Archived(letters)
	}
}

// drain ends the faults and has a new leader finish the log.
func (m *shareModel) drain() {
	m.end = int64(len(m.records))
	m.load()
	o := m.owners[len(m.owners)-1]
	for round := 0; o.Status(m.now, m.end).Lag() > 0 && round < 5*len(m.records)+20; round++ {
		m.now += 100
		o.Tick(m.now)
		for _, a := range m.fetch(o, 1) {
			m.apply(o, 1, share.Ack{First: a.First, Last: a.Last, Type: share.Accept})
		}
		m.writeLetters(o, true)
		m.send(o)
		m.deliver(m.flying[len(m.flying)-1], true)
	}
	m.require(o.Status(m.now, m.end).Lag() == 0, bounded, "the lag does not reach 0: %+v", o.Status(m.now, m.end))
	for offset := m.initial; offset < m.end; offset++ {
		r := m.records[offset]
		rejected := slices.ContainsFunc(r.confirmed, func(v modelVerdict) bool { return v.kind == share.Reject })
		m.require(!rejected || r.lettered, deadLetter, "offset %d was rejected and has no dead letter", offset)
		m.require(!m.needsWork(offset), nothingSkipped, "offset %d was neither accepted nor dead-lettered", offset)
	}
}

func TestShareModel(t *testing.T) {
	for seed := range uint64(400) {
		for invariant, violation := range runShareModel(t, seed) {
			t.Fatalf("seed %d: %s: %s", seed, invariant, violation)
		}
	}
}

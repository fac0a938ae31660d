package mirror

// A copy that is more than delete.retention.ms behind may find that the source has removed tombstones or transaction
// markers. An audit decides whether that did harm, in this order:
//
//  1. List the tombstones and markers that the source still has after the copy's end.
//  2. Find the values of the copy that the source has removed. A tombstone or marker that step 1 did not find
//     took the records that it applied to with it.
//  3. Look for a later committed record for the key of each such value. If there is none, its tombstone is gone.
//
// The copy then continues for as long as it receives everything on the list.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"ringlog/record"
)

// An audit is repeated after a failure or leader change, after expiringMax batches with tombstones or markers, and if
// the source removes more tombstones first. Audits stream their records through at most three decompressors per broker.

const (
	// auditKeysMax bounds the keys in memory, at about 64 bytes each. More are audited in several passes.
	auditKeysMax   = 1 << 18
	auditPassesMax = 1 << 16
	// expiringMax bounds the list of one partition, beyond the batches of one response. Another audit continues it.
	expiringMax = 1 << 14
	// losingReadsMax is how many reads in a row may leave an audit no closer to the source's end than it has been.
	losingReadsMax = 256
)

var errTooManyKeys = errors.New("too many keys or open transactions to compare with the source")

var errOutgrown = errors.New("the source grows faster than it is read; raise --throttle or the source's quota")

// startMoved is the error of a read below the start of a log.
type startMoved struct{ start int64 }

func (e startMoved) Error() string { return fmt.Sprintf("the log now starts at offset %d", e.start) }

// expiring stands for the tombstones or the marker of one batch.
type expiring struct{ lastOffset, count int64 }

func appendExpiring(list []expiring, batch record.Batch) ([]expiring, error) {
	var reader record.Reader
	defer reader.Close()
	var e expiring
	for reader.Skim(batch); reader.Next(); {
		if r := reader.Record(); r.Value == nil || batch.Control() {
			e = expiring{r.Offset, e.count + 1}
		}
	}
	if e.count > 0 && !isEndMarker(batch) {
		list = append(list, e)
	}
	return list, reader.Err()
}

// verdict is the result of an audit. The zero value permits nothing.
type verdict struct {
	// missed says that the copy has records whose tombstone or marker it cannot get.
	missed bool
	// expiring is what the copy must receive below end.
	expiring []expiring
	end      int64
	// endMillis, unless 0, is a time at which the source had nothing from end on.
	endMillis int64
	// head has the first batches that the audit has read, from headOffset on.
	head       []byte
	headOffset int64
}

// takeHead returns batches to copy if the source's response at position is not permitted, so that each audit advances
// the copy. They are older than the list, which may lack the tombstones of their values, so the verdict ends with them.
func (v *verdict) takeHead(position int64) []byte {
	head, end := v.head, int64(0)
	if len(head) == 0 || v.headOffset != position || v.missed {
		return nil
	}
	for batch, rest, err := record.Next(head); err == nil; batch, rest, err = record.Next(rest) {
		end = batch.LastOffset() + 1
	}
	*v = verdict{expiring: v.expiring, end: end}
	return head
}

// skipTo stops expecting what lies in a gap below position.
func (v *verdict) skipTo(position int64) {
	v.expiring = slices.DeleteFunc(v.expiring, func(e expiring) bool { return e.lastOffset < position })
}

// permits reports whether a plan for a log that ends at next lacks no tombstone or marker that the copy needs.
// Those written since horizonMillis cannot have expired, so a source that compacts during an audit causes no other.
func (v *verdict) permits(plan *copyPlan, next, horizonMillis int64) bool {
	if recent := v.endMillis != 0 && v.endMillis >= horizonMillis; v.missed || plan.compactedBelow > v.end && !recent {
		return false
	}
	within := func(list []expiring) []expiring {
		return slices.DeleteFunc(list, func(e expiring) bool { return e.lastOffset < next || e.lastOffset >= min(plan.next, v.end) })
	}
	wanted := within(slices.Clone(v.expiring))
	if len(wanted) == 0 {
		return true
	}
	decoding.Lock()
	defer decoding.Unlock()
	var found []expiring
	for _, batch := range plan.batches {
		var err error
		if found, err = appendExpiring(found, batch); err != nil {
			return false // the next audit reports it
		}
	}
	return slices.Equal(within(found), wanted)
}

// audit compares a copy with its source.
type audit struct {
	local, source logReader
	// Both logs have the offsets from start to next, where the copy ends. It continues at position.
	start, next, position int64
	// The verdict reaches at least planned, and about as far as sourceEnd.
	planned, sourceEnd int64
	// sourceEndMillis is when sourceEnd was read, or 0 if the time was not agreed.
	sourceEndMillis int64
	// open has the producers with an open transaction in the copy.
	open    []int64
	keysMax int
}

// fromStart repeats a step from the new start of a log whose retention has overtaken it. What the step had read of that
// log lies below that start.
func fromStart[T any](a *audit, step func() (T, error)) (T, error) {
	for {
		result, err := step()
		moved, ok := errors.AsType[startMoved](err)
		if !ok || moved.start <= a.start {
			return result, err
		}
		a.start, a.position = moved.start, max(a.position, moved.start)
	}
}

// list does step 1.
func (a *audit) list() (v verdict, err error) {
	v.headOffset = a.position
	for batch, err := range a.source.batches(a.position, max(a.planned, a.sourceEnd)) {
		if err == nil {
			v.expiring, err = appendExpiring(v.expiring, batch)
		}
		if err != nil {
			return verdict{}, err
		}
		if len(v.head) < auditReadBytes {
			v.head = append(v.head, batch...)
		}
		if v.end = batch.LastOffset() + 1; v.end >= a.planned && len(v.expiring) >= expiringMax {
			break
		}
	}
	if v.end >= a.sourceEnd {
		v.endMillis = a.sourceEndMillis
	}
	return v, nil
}

func (a *audit) run() (verdict, error) {
	v, err := fromStart(a, a.list)
	if err != nil {
		return verdict{}, err
	}
	for pass, passes := uint32(0), uint32(1); pass < passes && !v.missed; {
		find := func() (bool, error) { return a.findMissed(pass, passes) }
		if v.missed, err = fromStart(a, find); v.missed {
			v.missed, err = fromStart(a, find) // local compaction may have removed a tombstone after its value was read
		}
		if pass++; err == errTooManyKeys && passes < auditPassesMax {
			pass, passes = 0, 4*passes
		} else if err != nil {
			return verdict{}, err
		}
	}
	return v, nil
}

// findMissed does steps 2 and 3 for the keys of one pass.
func (a *audit) findMissed(pass, passes uint32) (bool, error) {
	o := &orphans{pass: pass, passes: passes, keys: map[keyHash]struct{}{}, open: map[int64]*transaction{}, sizeMax: a.keysMax}
	if err := a.findOrphans(o); err != nil {
		return false, err
	}
	for _, producer := range a.open {
		if t := o.open[producer]; t == nil || !t.atSource { // a marker stays only while a record of its transaction does
			return true, nil
		}
	}
	if o.none() {
		return false, nil
	}
	for e, err := range a.source.gaining().entries(a.position, math.MaxInt64) {
		if err == nil {
			err = o.add(e, true)
		}
		if err != nil || o.none() {
			return false, err
		}
	}
	return true, nil
}

// gaining returns a reader that reads to the log's present end, and beyond it only while it approaches the moving end.
func (read logReader) gaining() logReader {
	firstEnd, closest, losing := int64(math.MaxInt64), int64(math.MaxInt64), 0
	return func(offset int64) ([]byte, int64, error) {
		data, end, err := read(offset)
		if firstEnd = min(firstEnd, end); err != nil || offset < firstEnd {
			return data, end, err
		}
		if losing++; end-offset < closest {
			closest, losing = end-offset, 0
		} else if losing == losingReadsMax {
			return nil, 0, errOutgrown
		}
		return data, end, nil
	}
}

func (a *audit) findOrphans(o *orphans) error {
	pull, stop := iter.Pull2(a.source.entries(a.start, a.next))
	defer stop()
	remote, more := entry{offset: -1}, true
	for e, err := range a.local.entries(a.start, a.next) {
		for err == nil && more && remote.offset < e.offset {
			remote, err, more = pull()
		}
		if err == nil {
			err = o.add(e, more && remote.offset == e.offset)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// orphans tracks the keys whose latest committed record is a value that the source has removed.
type orphans struct {
	pass, passes uint32 // select the keys
	keys         map[keyHash]struct{}
	open         map[int64]*transaction
	// pending counts the writes of open transactions, and pendingOrphans the orphans that they have written.
	pending, pendingOrphans, sizeMax int
}

// transaction has the last write of each key until its marker.
type transaction struct {
	writes   map[keyHash]keyWrite
	orphans  int
	atSource bool // the source has one of its records
}

type keyWrite struct {
	offset int64
	orphan bool
}

func (o *orphans) none() bool { return len(o.keys)+o.pendingOrphans == 0 }

// add takes the entries of a log in order.
func (o *orphans) add(e entry, atSource bool) error {
	write, selected := keyWrite{e.offset, e.kind == valueEntry && !atSource}, binary.BigEndian.Uint32(e.key[:])%o.passes == o.pass
	switch t := o.open[e.producer]; {
	case e.kind == commitEntry || e.kind == abortEntry:
		o.end(e)
	case e.producer != noProducer:
		if t == nil {
			t = &transaction{writes: map[keyHash]keyWrite{}}
			o.open[e.producer] = t
		}
		if t.atSource = t.atSource || atSource; selected {
			o.hold(t, e.key, write)
		}
	case selected:
		o.apply(e.key, write)
	}
	if len(o.keys)+len(o.open)+o.pending > o.sizeMax {
		return errTooManyKeys
	}
	return nil
}

func (o *orphans) hold(t *transaction, key keyHash, write keyWrite) {
	if _, again := t.writes[key]; !again {
		o.pending++
	}
	if t.writes[key] = write; write.orphan {
		t.orphans++
		o.pendingOrphans++
	}
}

func (o *orphans) end(marker entry) {
	t := o.open[marker.producer]
	if t == nil {
		return
	}
	delete(o.open, marker.producer)
	o.pending, o.pendingOrphans = o.pending-len(t.writes), o.pendingOrphans-t.orphans
	if marker.kind == commitEntry {
		for key, write := range t.writes {
			o.apply(key, write)
		}
	}
}

// apply takes a committed write, which replaces the earlier writes of its key, also those of open transactions.
func (o *orphans) apply(key keyHash, write keyWrite) {
	if delete(o.keys, key); write.orphan {
		o.keys[key] = struct{}{}
	}
	for _, t := range o.open {
		if earlier, ok := t.writes[key]; ok && earlier.offset < write.offset {
			delete(t.writes, key)
			o.pending--
		}
	}
}

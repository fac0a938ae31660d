package replica

import (
	"maps"
	"math"

	"ringlog/internal/base/limits"
	"ringlog/record"
)

// batchesKept is how many batches of a producer are remembered. A client has at
// most five requests in flight to a broker, so it retries one of these (KIP-98,
// max.in.flight.requests.per.connection).
const batchesKept = 5

// sequencesKnownMax is where an entry stops counting what it saw: far enough
// below half of the sequence space that before and after cannot be mistaken
// once sequences have wrapped around.
const sequencesKnownMax = 1 << 30

// touchedByReplay marks entries that recovery touched: when, nobody knows, so
// EventOpened counts as their last append.
const touchedByReplay = math.MaxInt64

// sequenced is what a batch says of its producer.
type sequenced struct {
	producerID      int64
	maxTimestamp    int64
	baseSequence    int32
	lastOffsetDelta int32
	epoch           int16
}

// isSequenced reports whether batch comes from an idempotent producer.
func isSequenced(batch record.Batch) bool { return batch.HasProducerID() }

func sequencedOf(batch record.Batch) sequenced {
	return sequenced{
		producerID:      batch.ProducerID(),
		maxTimestamp:    batch.MaxTimestamp(),
		baseSequence:    batch.BaseSequence(),
		lastOffsetDelta: batch.LastOffsetDelta(),
		epoch:           batch.ProducerEpoch(),
	}
}

// sequencedAt is a batch that has an offset.
type sequencedAt struct {
	baseOffset      int64
	maxTimestamp    int64
	baseSequence    int32
	lastOffsetDelta int32
}

// end returns the offset after its last record.
func (b sequencedAt) end() int64 { return b.baseOffset + int64(b.lastOffsetDelta) + 1 }

// lastSequence returns the sequence of its last record.
func (b sequencedAt) lastSequence() int32 { return sequenceAfter(b.baseSequence, b.lastOffsetDelta) }

// sequenceAfter returns the sequence that is n after s; 0 follows 2^31-1.
func sequenceAfter(s, n int32) int32 {
	return int32((uint32(s) + uint32(n)) & math.MaxInt32)
}

// sequencesBack returns how far s lies behind last; 0 is last itself.
func sequencesBack(last, s int32) int32 {
	return int32((uint32(last) - uint32(s)) & math.MaxInt32)
}

// verdict says what a producer table makes of a batch.
type verdict uint8

const (
	verdictAppend verdict = iota + 1
	verdictRetry          // of a batch that is remembered
	verdictOlderRetry
	verdictOutOfOrder
	verdictStaleEpoch
)

// refusal returns the error that v is answered with, nil when it is none.
func (v verdict) refusal() error {
	switch v {
	case verdictOlderRetry:
		return ErrDuplicateSequence
	case verdictOutOfOrder:
		return ErrOutOfOrderSequence
	case verdictStaleEpoch:
		return ErrInvalidProducerEpoch
	}
	return nil
}

// slotNone is the slot of no producer.
const slotNone int32 = -1

// producer is the entry of one producer id.
type producer struct {
	id      int64
	touched int64 // Unix milliseconds by the broker's clock at the last append, or touchedByReplay

	// known counts the sequences up to lastSequence that were seen being
	// appended under epoch without a gap, up to sequencesKnownMax. It tells a
	// retry that is too old to be answered from a batch that never arrived.
	known        int32
	lastSequence int32
	epoch        int16

	// batches[:kept] are the newest, oldest first; kept ≥ 1. Their sequences
	// follow one another and end at lastSequence, their offsets ascend.
	kept    uint8
	batches [batchesKept]sequencedAt

	// missed says that batches behind the last one may have been damaged: the producer may go on at any later sequence.
	missed bool

	newer, older int32 // slots of the neighbours by last append, or slotNone
}

// start makes b the first batch that is known of its producer.
func (e *producer) start(b sequenced, baseOffset int64) {
	e.epoch = b.epoch
	e.known = 0
	e.kept = 0
	e.push(b, baseOffset)
}

// push adds the batch that follows.
func (e *producer) push(b sequenced, baseOffset int64) {
	if e.kept == batchesKept {
		copy(e.batches[:], e.batches[1:])
		e.kept--
	}
	added := sequencedAt{
		baseOffset:      baseOffset,
		maxTimestamp:    b.maxTimestamp,
		baseSequence:    b.baseSequence,
		lastOffsetDelta: b.lastOffsetDelta,
	}
	e.batches[e.kept] = added
	e.kept++
	e.missed = false
	e.lastSequence = added.lastSequence()
	e.known = int32(min(int64(e.known)+int64(b.lastOffsetDelta)+1, sequencesKnownMax))
}

// keptSequences counts the sequences of the remembered batches, up to
// sequencesKnownMax.
func (e *producer) keptSequences() int32 {
	sequences := int64(0)
	for _, b := range e.batches[:e.kept] {
		sequences += int64(b.lastOffsetDelta) + 1
	}
	return int32(min(sequences, sequencesKnownMax))
}

// find returns the remembered batch that b repeats.
func (e *producer) find(b sequenced) (sequencedAt, bool) {
	for i := int(e.kept) - 1; i >= 0; i-- {
		if kept := e.batches[i]; kept.baseSequence == b.baseSequence && kept.lastOffsetDelta == b.lastOffsetDelta {
			return kept, true
		}
	}
	return sequencedAt{}, false
}

// sawBeforeKept reports whether all of b was appended before the oldest batch
// that is remembered.
func (e *producer) sawBeforeKept(b sequenced) bool {
	oldest := e.batches[0].baseSequence
	inKept := sequencesBack(e.lastSequence, oldest) // sequences remembered, less one
	first := sequencesBack(e.lastSequence, b.baseSequence)
	last := sequencesBack(e.lastSequence, sequenceAfter(b.baseSequence, b.lastOffsetDelta))
	return first < e.known && last <= first && last > inKept
}

// isBehind reports whether b begins behind the last sequence.
func (e *producer) isBehind(b sequenced) bool {
	distance := sequencesBack(b.baseSequence, e.lastSequence)
	return distance > 0 && distance < sequencesKnownMax
}

// producerTable remembers the producers of one partition. Entries live in
// pages and name each other by slot, so that the garbage collector has no
// pointers to follow; the list through newer and older orders them by last
// append, which makes both expiry and eviction a look at its end.
type producerTable struct {
	producersMax     int
	expirationMillis func() int64

	slots  map[int64]int32 // by producer id
	table  producerPages   // by slot
	newest int32           // slot of the last append, or slotNone
	oldest int32           // slot that goes first, or slotNone

	slotsPeak int // the most entries that slots has had
	evicted   int // evictions that the budget has not been told of

	// awaited are first batches of producers that are not in the table: they found no space and will come again. What was
	// sent behind them must not pass. No snapshot has them: after a start, producers send all that has no answer, in order.
	awaited       map[int64]awaitedBatch
	awaitedMillis int64 // when the last of them was refused
}

// awaitedBatch is a batch that was refused and will come again.
type awaitedBatch struct {
	baseSequence int32
	epoch        int16
}

// awaitedMax bounds the producers whose first batches are awaited; one more, and all are forgotten.
const awaitedMax = 1024

func newProducerTable(producersMax int, expirationMillis func() int64) producerTable {
	return producerTable{
		producersMax:     producersMax,
		expirationMillis: expirationMillis,
		slots:            make(map[int64]int32),
		newest:           slotNone,
		oldest:           slotNone,
	}
}

// judge says what becomes of b; for verdictRetry also which batch it repeats,
// and for verdictOlderRetry the oldest remembered batch.
// The order of the questions is Kafka's: a retry is recognized before its
// sequence is looked at.
func (t *producerTable) judge(b sequenced) (verdict, sequencedAt) {
	switch {
	case b.epoch < 0:
		return verdictStaleEpoch, sequencedAt{}
	case b.baseSequence < 0:
		return verdictOutOfOrder, sequencedAt{}
	}
	slot, ok := t.slots[b.producerID]
	if !ok {
		if first, awaited := t.awaited[b.producerID]; awaited && first.isBefore(b) {
			return verdictOutOfOrder, sequencedAt{}
		}
		return verdictAppend, sequencedAt{} // expired, evicted or new: all the same, whatever the sequence (KIP-360)
	}
	e := t.table.at(slot)
	switch {
	case b.epoch < e.epoch:
		return verdictStaleEpoch, sequencedAt{}
	case b.epoch > e.epoch && (b.baseSequence == 0 || e.missed):
		return verdictAppend, sequencedAt{}
	case b.epoch > e.epoch:
		return verdictOutOfOrder, sequencedAt{}
	}
	if original, ok := e.find(b); ok {
		return verdictRetry, original
	}
	switch {
	case b.baseSequence == sequenceAfter(e.lastSequence, 1):
		return verdictAppend, sequencedAt{}
	case e.sawBeforeKept(b):
		return verdictOlderRetry, e.batches[0]
	case e.missed && e.isBehind(b):
		return verdictAppend, sequencedAt{}
	}
	return verdictOutOfOrder, sequencedAt{}
}

// appendedSince reports whether a producer has a batch at or above an offset.
func (t *producerTable) appendedSince(producerID, offset int64) bool {
	slot, known := t.slots[producerID]
	return known && t.table.at(slot).kept > 0 && t.table.at(slot).batches[t.table.at(slot).kept-1].baseOffset >= offset
}

// startsLate reports whether b is the first batch that the table sees of its producer, but not the first that was sent.
func (t *producerTable) startsLate(b sequenced) bool {
	_, known := t.slots[b.producerID]
	return !known && b.epoch >= 0 && b.baseSequence != 0
}

// isBefore reports whether b was sent behind a.
func (a awaitedBatch) isBefore(b sequenced) bool {
	distance := sequencesBack(b.baseSequence, a.baseSequence)
	return b.epoch == a.epoch && distance > 0 && distance < sequencesKnownMax
}

// await notes that b was refused and will come again. The table itself refuses what comes behind it of a producer that it knows.
func (t *producerTable) await(b sequenced, nowMillis int64) {
	_, known := t.slots[b.producerID]
	first, awaited := t.awaited[b.producerID]
	if known || awaited && first.isBefore(b) {
		return
	}
	if t.awaited == nil || limits.AwaitedProducers.CountIf(len(t.awaited) == awaitedMax) {
		t.awaited = make(map[int64]awaitedBatch)
	}
	t.awaited[b.producerID], t.awaitedMillis = awaitedBatch{b.baseSequence, b.epoch}, nowMillis
}

// append records b at baseOffset.
func (t *producerTable) append(b sequenced, baseOffset, nowMillis int64) {
	if t.newest != slotNone {
		// A clock that steps back must not put the list out of order.
		nowMillis = max(nowMillis, t.table.at(t.newest).touched)
	}
	t.record(b, baseOffset, nowMillis)
}

// replay records a batch of the log, which is right whatever the table says.
func (t *producerTable) replay(b sequenced, baseOffset int64) {
	t.record(b, baseOffset, touchedByReplay)
}

func (t *producerTable) record(b sequenced, baseOffset, touched int64) {
	slot, ok := t.slots[b.producerID]
	if !ok {
		slot = t.add(b.producerID)
		t.table.edit(slot).start(b, baseOffset)
		delete(t.awaited, b.producerID)
	} else {
		e := t.table.edit(slot)
		if b.epoch == e.epoch && b.baseSequence == sequenceAfter(e.lastSequence, 1) {
			e.push(b, baseOffset)
		} else {
			e.start(b, baseOffset)
		}
		t.unlink(slot)
	}
	t.table.edit(slot).touched = touched
	t.linkNewest(slot)
}

// miss notes that any producer may have appended what is lost.
func (t *producerTable) miss() {
	for slot := t.newest; slot != slotNone; slot = t.table.at(slot).older {
		t.table.edit(slot).missed = true
	}
}

// touchReplayed gives the entries that recovery touched a time.
func (t *producerTable) touchReplayed(nowMillis int64) {
	first := t.newest // of those that were replayed: they are the newest
	for first != slotNone && t.table.at(first).touched == touchedByReplay {
		first = t.table.at(first).older
	}
	if first != slotNone {
		nowMillis = max(nowMillis, t.table.at(first).touched)
	}
	for slot := t.newest; slot != first; slot = t.table.at(slot).older {
		t.table.edit(slot).touched = nowMillis
	}
}

// expire forgets the producers that have not appended for too long, at most forgetStepMax of them.
func (t *producerTable) expire(nowMillis int64) {
	for keep := max(len(t.slots)-forgetStepMax, 0); len(t.slots) > keep && nowMillis-t.table.at(t.oldest).touched >= t.expirationMillis(); {
		t.forget(t.oldest)
	}
	if t.awaited != nil && nowMillis-t.awaitedMillis >= t.expirationMillis() {
		t.awaited = nil
	}
}

// each calls visit with the id of each producer, the one that appended last first.
func (t *producerTable) each(visit func(producerID int64)) {
	for slot := t.newest; slot != slotNone; slot = t.table.at(slot).older {
		visit(t.table.at(slot).id)
	}
}

// remembered appends the base offsets of the batches of all producers that are not expired.
func (t *producerTable) remembered(nowMillis int64, offsets []int64) []int64 {
	for slot := t.newest; slot != slotNone; slot = t.table.at(slot).older {
		e := t.table.at(slot)
		if nowMillis-e.touched >= t.expirationMillis() {
			break // those behind it are older
		}
		for _, b := range e.batches[:e.kept] {
			offsets = append(offsets, b.baseOffset)
		}
	}
	return offsets
}

// add returns a slot for a producer that is not in the table, making room first.
func (t *producerTable) add(id int64) int32 {
	if len(t.slots) == t.producersMax {
		t.evict()
	}
	slot := t.table.push(producer{id: id})
	t.slots[id] = slot
	t.slotsPeak = max(t.slotsPeak, len(t.slots))
	return slot
}

// evict forgets the producer that has been idle longest, although it has not expired.
func (t *producerTable) evict() {
	t.forget(t.oldest)
	t.evicted++
}

// forget removes an entry. The last entry takes its slot, so that a shrinking table frees memory.
func (t *producerTable) forget(slot int32) {
	t.unlink(slot)
	delete(t.slots, t.table.at(slot).id)
	if last := t.table.pop(); slot != t.table.count {
		*t.table.edit(slot), t.slots[last.id] = last, slot
		t.link(last.older, slot)
		t.link(slot, last.newer)
	}
	if len(t.slots) < t.slotsPeak/8 { // a Go map never shrinks
		slots := make(map[int64]int32, len(t.slots))
		maps.Copy(slots, t.slots)
		t.slots, t.slotsPeak = slots, len(slots)
	}
}

// link makes two slots neighbours. slotNone stands for an end of the list.
func (t *producerTable) link(older, newer int32) {
	if newer == slotNone {
		t.newest = older
	} else {
		t.table.edit(newer).older = older
	}
	if older == slotNone {
		t.oldest = newer
	} else {
		t.table.edit(older).newer = newer
	}
}

func (t *producerTable) unlink(slot int32) {
	e := t.table.at(slot)
	t.link(e.older, e.newer)
}

func (t *producerTable) linkNewest(slot int32) {
	t.link(t.newest, slot)
	t.link(slot, slotNone)
}

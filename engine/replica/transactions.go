package replica

import (
	"errors"
	"maps"
	"math"
	"slices"
	"sort"

	"ringlog/engine"
	"ringlog/internal/base/limits"
	"ringlog/internal/base/planted"
	"ringlog/record"
)

var (
	// ErrInvalidTxnState is returned for a batch whose transaction has ended, or whose producer has another one open.
	ErrInvalidTxnState = errors.New("replica: the batch does not belong to the producer's open transaction")
	// ErrUnverified is returned for a batch that cannot open a transaction now. The producer should retry.
	ErrUnverified = errors.New("replica: the transaction could not be verified with its coordinator")
)

// openTxn is a transaction that has records in the log and no marker.
type openTxn struct {
	first int64
	epoch int16
	// lateStart says that its producer had written to the partition before, but the replica knew no marker of it.
	// Retention, compaction, the expiry of markers, their bound and the deletion of a topic cause that without a loss.
	lateStart bool
	identity  txnIdentity // not in snapshots
}

// endedTxn is a transaction whose marker may not be committed yet.
type endedTxn struct{ first, marker int64 }

// abortedTxn is an entry of the aborted-transaction index.
type abortedTxn struct {
	engine.AbortedTxn
	floor int64 // no later entry starts below it
}

// marker is the last marker of a producer.
type marker struct {
	offset int64
	millis int64 // its timestamp; 0 if an older release wrote the snapshot
	serial int32
	epoch  int16
}

// precedes reports whether the transaction of that epoch and serial number is newer than the marker's. Serial numbers wrap.
func (m marker) precedes(epoch int16, serial int32) bool {
	return epoch > m.epoch || epoch == m.epoch && serial-m.serial > 0
}

// txnState is what a log's batches say about transactions. Maps are by producer id.
type txnState struct {
	open    map[int64]openTxn
	markers map[int64]marker
	ended   []endedTxn   // by marker offset
	aborted []abortedTxn // by marker offset; entries are never overwritten
	// markersFromMillis is a lower bound for the timestamps of the markers that expireMarkers has not found overdue yet.
	markersFromMillis int64
	handovers         handovers
}

// transactions is txnState with the state of its announcement to the engine.
type transactions struct {
	txnState
	undecided undecidedTxns
	changed   bool
	// rebuilding suspends announcements between Restore and the end of the replay.
	rebuilding bool
}

// Transactions implements engine.Replica.
func (p *Partition) Transactions() engine.TransactionView {
	return &txnState{open: maps.Clone(p.txns.open), aborted: p.txns.aborted, handovers: p.txns.handovers}
}

// Aborted implements engine.TransactionView.
func (t *txnState) Aborted(dst []engine.AbortedTxn, from, to int64) []engine.AbortedTxn {
	for _, a := range abortedFrom(t.aborted, from) {
		if a.First < to {
			dst = append(dst, a.AbortedTxn)
		}
		if a.floor >= to {
			break
		}
	}
	return dst
}

func abortedFrom(index []abortedTxn, offset int64) []abortedTxn {
	return index[sort.Search(len(index), func(i int) bool { return index[i].Last >= offset }):]
}

// InTransaction implements engine.TransactionView.
func (t *txnState) InTransaction(producerID int64, epoch int16) bool {
	open, ok := t.open[producerID]
	return ok && open.epoch == epoch
}

// ForgetAborted implements engine.Replica.
func (p *Partition) ForgetAborted(offset int64) {
	if t := &p.txns; len(t.aborted) > 0 && t.aborted[0].Last < offset {
		t.aborted, t.changed = slices.Clone(abortedFrom(t.aborted, offset)), true
	}
}

// admit checks a data batch against its producer's transaction.
func (t *transactions) admit(request *engine.Append, openMax int) error {
	id, epoch := request.Batch.ProducerID(), request.Batch.ProducerEpoch()
	open, isOpen := t.open[id]
	last, marked := t.markers[id]
	switch {
	case planted.SkipVerification.On():
	case marked && epoch < last.epoch, isOpen && epoch < open.epoch:
		return ErrInvalidProducerEpoch
	case isOpen && epoch > open.epoch && request.Batch.Transactional() && !request.Verified:
		return ErrUnverified // the previous marker may be on its way
	case isOpen && (epoch != open.epoch || !request.Batch.Transactional()), request.Verified && marked && !last.precedes(epoch, request.Serial):
		return ErrInvalidTxnState
	case !isOpen && request.Batch.Transactional() && (!request.Verified || limits.OpenTransactions.CountIf(len(t.open) >= openMax)):
		return ErrUnverified
	}
	return nil
}

// obsolete reports whether the transaction that a marker ends has ended before.
func (t *transactions) obsolete(request *engine.Append) bool {
	id, epoch := request.Batch.ProducerID(), request.Batch.ProducerEpoch()
	_, serial, _ := request.Batch.Marker()
	open, isOpen := t.open[id]
	last, marked := t.markers[id]
	if request.Verified {
		return !isOpen || epoch != open.epoch || marked && serial != last.serial
	}
	return isOpen && epoch < open.epoch || marked && !last.precedes(epoch, serial) && !planted.RepeatMarker.On()
}

// apply records a transactional batch that is part of the log.
func (t *transactions) apply(batch record.Batch, offset int64, leaderEpoch int32, markersMax int) {
	if leaderEpoch != t.handovers.leaderEpoch {
		t.noteHandover(offset, leaderEpoch)
	}
	id := batch.ProducerID()
	open, isOpen := t.open[id]
	kind, serial, isMarker := batch.Marker()
	if !isMarker && (isOpen || batch.Control()) {
		return
	}
	if t.changed = true; t.open == nil {
		t.open, t.markers = map[int64]openTxn{}, map[int64]marker{}
	}
	if !isMarker {
		_, marked := t.markers[id]
		t.open[id] = openTxn{first: offset, epoch: batch.ProducerEpoch(), lateStart: !marked && batch.BaseSequence() > 0}
		return
	}
	if t.setMarker(id, marker{offset, min(max(batch.MaxTimestamp(), 0), markerMillisMax), serial, batch.ProducerEpoch()}); len(t.markers) > markersMax {
		t.forgetOlderMarkers()
	}
	if !isOpen {
		return
	}
	delete(t.open, id)
	t.ended = append(t.ended, endedTxn{open.first, offset})
	if kind == record.ControlAbort && (!planted.ForgetAborted.On() || open.epoch == batch.ProducerEpoch()) {
		t.aborted = append(t.aborted, abortedTxn{engine.AbortedTxn{ProducerID: id, First: open.first, Last: offset}, min(t.firstOpen(), offset)})
	}
}

// forgetOlderMarkers drops the older half of the markers, except those that protect an open transaction, and a few
// of producers that have had several transactions and may return.
func (t *txnState) forgetOlderMarkers() {
	limits.TransactionMarkers.Count()
	offsets := make([]int64, 0, len(t.markers))
	for _, m := range t.markers { // in any order: sorted below
		offsets = append(offsets, m.offset)
	}
	slices.Sort(offsets)
	var returning []int64
	for id, m := range t.markers { // in any order: sorted below
		switch _, isOpen := t.open[id]; {
		case isOpen || m.offset >= offsets[len(offsets)/2]:
		case uint32(m.serial) > 1:
			returning = append(returning, id)
		default:
			delete(t.markers, id)
		}
	}
	slices.SortFunc(returning, t.compareReturning)
	for _, id := range returning[min(len(returning), len(offsets)/8, expiredMarkersKept):] {
		delete(t.markers, id)
	}
}

// firstOpen returns the first offset of any open transaction, or math.MaxInt64.
func (t *txnState) firstOpen() int64 {
	first := int64(math.MaxInt64)
	for _, open := range t.open { // the minimum is the same in any order
		first = min(first, open.first)
	}
	return first
}

// announce publishes the index and the first unstable offset for a high watermark that readers are about to see.
func (t *transactions) announce(highWatermark int64, effects []engine.Effect) []engine.Effect {
	if t.rebuilding {
		return effects
	}
	for len(t.ended) > 0 && t.ended[0].marker < highWatermark {
		t.ended, t.changed = t.ended[1:], true
	}
	if !t.changed {
		return effects
	}
	t.changed = false
	first := t.firstOpen()
	for _, e := range t.ended {
		first = min(first, e.first)
	}
	if t.undecided.held {
		first = min(first, t.undecided.first)
	}
	if first == math.MaxInt64 {
		first = -1
	}
	return append(effects, engine.Effect{Kind: engine.EffectUnstable, Offset: first})
}

// rebuild starts over from state. Readers keep the old index until the replay has ended.
func (t *transactions) rebuild(state txnState) {
	t.changed = t.changed || t.open != nil || state.open != nil
	t.txnState, t.undecided, t.rebuilding = state, undecidedTxns{}, true
}

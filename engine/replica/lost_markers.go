package replica

import (
	"fmt"

	"ringlog/engine"
	"ringlog/record"
)

// A log can lose a marker and keep the records before it: in a restore, an unclean election, or a power loss without
// fsync. Consumers apply the producer's next marker to those records. This file keeps that from happening unnoticed.

// LostMarkerError rejects a marker that would, or might, decide the records of an earlier transaction.
// The marker is accepted once that transaction has been ended by force.
type LostMarkerError struct {
	// First is the transaction's first offset, in the log as it is led under LeaderEpoch.
	First         int64
	LeaderEpoch   int32
	ProducerEpoch int16
	// Unsure says that the coordinator or the log no longer has the history to tell.
	Unsure bool
}

// Error implements error.
func (e *LostMarkerError) Error() string {
	return fmt.Sprintf("replica: the transaction that begins at offset %d may have lost its marker", e.First)
}

// txnIdentity is what the present leader knows about an open transaction. Batches do not carry a serial number, so the
// zero value stands for one that it has inherited.
type txnIdentity struct {
	serial   int32
	verified bool
	// unsure says that the inherited records may be those of an earlier transaction.
	unsure bool
}

// Inherited implements engine.TransactionView.
func (t *txnState) Inherited(producerID int64) bool {
	open, isOpen := t.open[producerID]
	return isOpen && !open.identity.verified
}

// forgetIdentities is called when another leader may have written markers.
func (t *transactions) forgetIdentities() {
	for id, open := range t.open { // in any order: entries are independent
		if open.identity.verified {
			open.identity = txnIdentity{}
			t.open[id], t.changed = open, true
		}
	}
}

// deriveLateStarts completes a snapshot. The table may no longer have the transaction's first batch, so a start is
// late if the earlier sequences do not fit into its offsets, or if the table has not seen sequence 0, as after an expiry.
// Missing one costs an abort, but commits no foreign records.
func (t *txnState) deriveLateStarts(producers *producerTable) {
	for id, open := range t.open { // in any order: entries are independent
		_, marked := t.markers[id]
		open.lateStart = !marked
		if slot, known := producers.slots[id]; known {
			e := producers.table.at(slot)
			oldest, resumed := e.batches[0], e.known < sequencesKnownMax && e.known <= e.lastSequence
			open.lateStart = !marked && (resumed || int64(oldest.baseSequence) > oldest.baseOffset-open.first)
		}
		t.open[id] = open
	}
}

// lacksPrior reports whether the log has no marker of h.Prior.
func (t *txnState) lacksPrior(producerID int64, h *engine.TxnHistory) bool {
	last, marked := t.markers[producerID]
	return h.Prior != 0 && (!marked || last.serial != h.Prior && last.precedes(h.Epoch, h.Prior))
}

// identify keeps an admitted batch from joining the records of another transaction. It returns the identity for remember.
func (t *transactions) identify(request *engine.Append) (txnIdentity, error) {
	if request.History == nil {
		return txnIdentity{}, nil
	}
	id := request.Batch.ProducerID()
	open, isOpen := t.open[id]
	lacking := isOpen && t.lacksPrior(id, request.History)
	switch known := open.identity; {
	case known.verified && request.Verified && known.serial != request.Serial:
		return known, ErrInvalidTxnState
	case known.verified:
		return known, nil
	case !request.Verified:
		return known, ErrUnverified
	case lacking && !request.History.Unsure && !open.lateStart:
		return known, ErrInvalidTxnState // the producer aborts, and checkMarker takes over
	}
	return txnIdentity{serial: request.Serial, verified: true, unsure: lacking}, nil
}

func (t *transactions) remember(producerID int64, identity txnIdentity) {
	if open, isOpen := t.open[producerID]; isOpen && open.identity != identity {
		open.identity = identity
		t.open[producerID], t.changed = open, true
	}
}

// overtaken reports whether a marker is older than the open transaction, where obsolete cannot tell.
func (t *txnState) overtaken(request *engine.Append) bool {
	open, isOpen := t.open[request.Batch.ProducerID()]
	_, serial, _ := request.Batch.Marker()
	h := request.History
	switch {
	case h == nil || !isOpen:
		return false
	case h.Epoch != open.epoch:
		return h.Epoch < open.epoch
	case open.identity.verified:
		return open.identity.serial-serial > 0
	}
	// A rolled-back coordinator times out a transaction that has ended, and that marker has a new epoch.
	last, marked := t.markers[request.Batch.ProducerID()]
	return marked && !last.precedes(h.Epoch, serial)
}

// checkMarker returns a *LostMarkerError unless a coordinator's marker may end the open transaction.
func (p *Partition) checkMarker(request *engine.Append) error {
	id, h := request.Batch.ProducerID(), request.History
	open, isOpen := p.txns.open[id]
	kind, serial, _ := request.Batch.Marker()
	unsure := false
	switch known := open.identity; {
	case h == nil || !isOpen:
		return nil
	case h.Epoch != open.epoch, known.verified && known.serial != serial:
	case known.verified && !known.unsure, !p.txns.lacksPrior(id, h):
		return nil
	case kind == record.ControlCommit:
		return nil // the prior marker may have been lost before this transaction began, and an abort would break its commit
	default:
		unsure = h.Unsure || open.lateStart
	}
	return &LostMarkerError{First: open.first, LeaderEpoch: p.epoch, ProducerEpoch: open.epoch, Unsure: unsure}
}

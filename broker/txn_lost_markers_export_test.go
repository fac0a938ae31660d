package broker

import (
	"ringlog/engine/replica"
	"ringlog/group/txn"
)

// AbortLost makes one attempt to set aside and abort a transaction.
func (b *Broker) AbortLost(claim txn.Claim, lost *replica.LostMarkerError) error {
	return b.txns.AbortLost(b.closing, claim, lost)
}

// FindOpenTransaction fails unless the transaction is ready to be set aside.
func (b *Broker) FindOpenTransaction(claim txn.Claim, first int64) error {
	_, err := b.txns.FindOpenTransaction(b.closing, claim, first)
	return err
}

// StopLostMarkers is the step of Close before it waits for transactional work.
func (b *Broker) StopLostMarkers() { b.txns.StopLostMarkers() }

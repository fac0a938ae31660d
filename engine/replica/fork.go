package replica

import "ringlog/engine"

// Fork implements engine.Replica.
func (p *Partition) Fork() engine.Replica {
	return &Partition{mirroredBelow: p.mirroredBelow, transactionsMax: p.transactionsMax,
		producers: newProducerTable(p.producers.producersMax, p.producers.expirationMillis)}
}

// Adopt implements engine.Replica. Rejected batches that will come again are still awaited.
func (p *Partition) Adopt(fork engine.Replica) {
	from := fork.(*Partition)
	from.producers.awaited, from.producers.awaitedMillis = p.producers.awaited, p.producers.awaitedMillis
	from.txns.changed = from.txns.changed || p.txns.changed || p.txns.open != nil // as after Restore and Replay
	p.producers, p.txns = from.producers, from.txns
	p.chargeRestored()
}

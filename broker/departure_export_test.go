package broker

import "ringlog/meta"

// Depart is what precedes a request to list logs as offline.
func (b *Broker) Depart(logs ...meta.LogID) (done func()) { return b.depart(logs) }

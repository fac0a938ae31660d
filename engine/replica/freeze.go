package replica

import "ringlog/engine"

// frozenState is a Partition's side state at one moment. Its table can be walked, but not searched or changed.
type frozenState struct {
	transactions []byte // encoded
	producers    producerTable
}

// Freeze implements engine.Replica.
func (p *Partition) Freeze() engine.FrozenState {
	t := &p.producers
	if len(t.slots) <= DefaultProducersMax {
		return nil
	}
	expiration := t.expirationMillis()
	return &frozenState{p.txns.appendSnapshot(nil), producerTable{
		table: t.table.share(), newest: t.newest, oldest: t.oldest, expirationMillis: func() int64 { return expiration },
	}}
}

// AppendSnapshot implements engine.FrozenState.
func (f *frozenState) AppendSnapshot(dst []byte) []byte {
	return f.producers.appendSnapshot(append(dst, f.transactions...))
}

// Remembered implements engine.FrozenState.
func (f *frozenState) Remembered(nowMillis int64, offsets []int64) []int64 {
	return f.producers.remembered(nowMillis, offsets)
}

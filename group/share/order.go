package share

import "ringlog/internal/base/planted"

// keyOrder finds the runs that must wait for an earlier record of their key. Keys are not stored: after a load,
// nothing is eligible until the batches of all earlier unfinished records have been read again.
type keyOrder struct {
	// keys has the keys of all runs.
	keys map[uint64]struct{}
	// unknown says that some run's key is not known.
	unknown bool
	// stale says that runs have changed since their blocked flags were computed.
	stale bool
}

// add notes the key of the next run and reports whether that run is blocked.
func (o *keyOrder) add(key uint64) (blocked bool) {
	if key != 0 {
		_, blocked = o.keys[key]
		o.keys[key] = struct{}{}
	}
	return blocked && !planted.IgnoreKeyOrder.On() || o.unknown
}

func (p *Partition) reorder() {
	o := &p.order
	if !p.settings.Ordered || !o.stale {
		return
	}
	if o.keys == nil {
		o.keys = map[uint64]struct{}{}
	}
	clear(o.keys)
	o.unknown, o.stale = false, false
	for i := range p.runs {
		if p.runs[i].state == acquired { // a re-driven record also waits for a later one that is being processed
			o.add(p.runs[i].key)
		}
	}
	for i := range p.runs {
		r := &p.runs[i]
		o.unknown = o.unknown || !r.keyed
		r.blocked = o.add(r.key)
	}
}

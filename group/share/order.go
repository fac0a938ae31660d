package share

import (
	"hash/fnv"

	"ringlog/internal/base/planted"
)

// keyOrder finds the runs that must wait for an earlier record of their key. The snapshot has no keys: after a load,
// nothing is eligible until the batches of all earlier runs have been read again. Parked jobs have their keys with them.
type keyOrder struct {
	// keys has the keys of all runs that no parked job precedes.
	keys map[uint64]struct{}
	// followers counts the runs with that flag.
	followers int64
	// unknownFrom is the first unfinished offset whose key is not known, and unkeyedRuns says that some run's is not.
	unknownFrom int64
	unkeyedRuns bool
	// stale says that runs have changed since their flags were computed.
	stale bool
}

// HashKey returns the Record.Key of a key that is not null. It is stored, and so must not change.
func HashKey(key []byte) uint64 {
	hash := fnv.New64a()
	hash.Write(key)
	return max(hash.Sum64(), 1)
}

// place sets the flags of the next run.
func (p *Partition) place(r *run) {
	o := &p.order
	if !r.keyed {
		o.unknownFrom, o.unkeyedRuns = min(o.unknownFrom, r.first), true
	}
	r.blocked, r.follower = false, false
	if r.key != 0 && p.waiting.keys.precede(r.key, r.first) {
		r.blocked, r.follower = true, r.state == available && r.untilMillis == 0
	} else if r.key != 0 {
		_, r.blocked = o.keys[r.key]
		o.keys[r.key] = struct{}{}
	}
	if r.follower {
		o.followers++
	}
	r.blocked = r.blocked && !planted.IgnoreKeyOrder.On() || r.first >= o.unknownFrom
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
	*o = keyOrder{keys: o.keys, unknownFrom: p.waiting.firstUnkeyed()}
	for i := range p.runs {
		if r := &p.runs[i]; r.state == acquired && r.key != 0 { // a re-driven record also waits for a later one that is being processed
			o.keys[r.key] = struct{}{}
		}
	}
	for i := range p.runs {
		p.place(&p.runs[i])
	}
}

package replication

import "iter"

// Progress iterates over the cursors that a follower's frame reports on, and their stored ends. The simulation checks them.
func (f *Frame) Progress() iter.Seq2[uint64, int64] {
	return func(yield func(uint64, int64) bool) {
		for _, e := range f.entries {
			if (e.kind == kindProgress || e.kind == kindUnwritable) && !yield(e.cursor, e.end) {
				return
			}
		}
	}
}

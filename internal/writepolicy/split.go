package writepolicy

import (
	"cmp"
	"slices"

	"ringlog/engine/plan"
)

// Target describes a write to a segment.
type Target struct {
	Overwrite bool // its blocks were written before
	Staged    bool // it ends at a block boundary
	Durable   bool // an fsync follows
	Packed    bool // the file system logs the metadata of many files in one write
}

// Operations returns what the write costs the device. On new blocks, the partial block of the previous write goes
// separately. At the fsync ext4 then writes the file's extent block and inode, first to its journal and then in place.
func (t Target) Operations() int64 {
	switch {
	case t.Overwrite || t.Staged:
		return 1
	case t.Durable && !t.Packed:
		return 5
	}
	return 2
}

// Member is a log in a group.
type Member struct {
	Index      int   // the caller's
	Bytes      int64 // to be stored
	Backlog    int64 // in the journal and not yet in the segment; a direct write includes it
	Operations int64 // of a direct write
	Direct     bool
}

// Cost is work for the device.
type Cost struct{ Bytes, Operations float64 }

// scarce returns the larger part, in bytes.
func (c Cost) scarce() float64 { return max(c.Bytes, c.Operations*OperationBytes) }

func (c *Cost) add(o Cost, times float64) {
	c.Bytes += o.Bytes * times
	c.Operations += o.Operations * times
}

// cost includes the later write-back of journaled bytes, in pieces of backBytes.
func (m Member) cost(direct bool, backBytes float64) Cost {
	const paddingBytes = plan.BlockBytes * 3 / 4 // for each operation: partial blocks and metadata
	bytes, operations := float64(m.Bytes), float64(m.Operations)
	if direct {
		return Cost{Bytes: bytes + operations*paddingBytes, Operations: operations}
	}
	return Cost{Bytes: 2 * bytes, Operations: bytes/plan.PieceBytes + operations*bytes/backBytes}
}

// Split reorders members, sets Direct in those that bypass the journal, and returns the estimated cost. It never clears Direct.
//
// A direct write saves bytes and costs operations, so the largest members go direct until operations would be
// the scarcer of the two. Backlogs add to a member's rank, so that equal logs take turns.
func Split(members []Member, journalBytes int64) Cost {
	const gainMin = 0.04 // for which a second fsync is worthwhile
	slices.SortFunc(members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(b.Bytes+b.Backlog/4, a.Bytes+a.Backlog/4), a.Index-b.Index)
	})
	backBytes := float64(journalBytes) / 2 / float64(len(members)) // a trim takes no more
	var total Cost
	for _, m := range members {
		total.add(m.cost(m.Direct, backBytes), 1)
	}
	best, limit, count := total, total.scarce()*(1-gainMin), 0
	for i, m := range members {
		total.add(m.cost(m.Direct, backBytes), -1)
		total.add(m.cost(true, backBytes), 1)
		if total.scarce() < limit {
			best, limit, count = total, total.scarce(), i+1
		}
	}
	for i := range count {
		members[i].Direct = true
	}
	writeBack(members)
	return best
}

// writeBack makes a group write back a little more than it journals. Deferred write-back would make the device look
// fast for a while, and then arrive all at once.
func writeBack(members []Member) {
	debt := int64(0)
	for _, m := range members {
		if m.Direct {
			debt -= m.Backlog
		} else {
			debt += m.Bytes * 9 / 8
		}
	}
	for i := range members {
		m := &members[i]
		if bytes := m.Bytes + m.Backlog; debt > 0 && !m.Direct && bytes >= max(m.Operations, 4)*OperationBytes {
			m.Direct, debt = true, debt-bytes
		}
	}
}

// BackBytes returns the backlog from which a log on a saturated device is written back outside of groups.
func BackBytes(journalBytes int64, logs int) int64 {
	return 2 * plan.BackBytes(journalBytes/2, logs)
}

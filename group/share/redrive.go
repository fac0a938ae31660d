package share

import (
	"encoding/binary"
	"math"
	"slices"
)

const (
	// RecentMarksMax is how many of the latest re-driven offsets a share-partition remembers.
	RecentMarksMax = 512
	// pinnedMarksMax is how many it remembers in addition for requests with Pin.
	pinnedMarksMax = 4096
)

// Redrive asks for finished records to be delivered again. It is part of a request between brokers.
type Redrive struct {
	// Offsets are ascending.
	Offsets []int64
	// Check replaces Offsets in a dry run. A release that does not know the field thus changes nothing.
	Check []int64 `json:",omitempty"`
	// Once leaves out the records that were re-driven before and have not died since.
	Once bool `json:",omitempty"`
	// Kept leaves out the records that are not among the dead jobs.
	Kept bool `json:",omitempty"`
	// List asks a dry run for Redriven.Repeated.
	List bool `json:",omitempty"`
	// Pin remembers the offsets until a request without Pin names them.
	Pin bool `json:",omitempty"`
	// Checksums has each Source.Checksum that is known, by offset. A record that does not match has expired.
	Checksums map[int64]uint32 `json:",omitempty"`
	// Run, unless 0, is a random number of the caller, and Step rises with each of its requests. A request of up to
	// RecentMarksMax offsets that is sent again with both unchanged gets its first result and changes nothing.
	Run, Step int64 `json:",omitempty"`
	// Found is set by the leader: the checksums of the records that its log has at the offsets, or 0 where it has none.
	Found map[int64]uint32 `json:"-"`
}

// Redriven is the result of Redrive.
type Redriven struct {
	// Handled is how many offsets, from the first on, were dealt with. The others can be sent again later.
	Handled int
	// Revived is how many of them were finished and are now available.
	Revived int
	// Expired are those that the log no longer has.
	Expired []int64
	// Repeated are those that were re-driven and have not died since. See Redrive.List.
	Repeated []int64 `json:",omitempty"`
	// Checked says that the records were compared with Redrive.Checksums.
	Checked bool `json:",omitempty"`
}

// Redrive makes finished offsets available with a delivery count of 0. The log holds the offsets from start to end,
// end excluded. It stops at an offset whose dead letter is pending, and when Settings.RecordLocks records are waiting.
// Locked records have as much room again, so that busy workers cannot keep a re-drive out. A dry run does not stop.
func (p *Partition) Redrive(r Redrive, start, end int64) (result Redriven, sequence uint64) {
	p.Trim(start)
	result.Checked = r.Found != nil && len(r.Checksums) > 0
	offsets, execute := r.Offsets, len(r.Check) == 0
	if !execute {
		offsets = r.Check
	}
	if first, repeated := p.receipts.replay(r); repeated && execute {
		return p.withLosses(first, r, start, end), p.Touch() // the first may not be durable yet
	}
	room := p.room() + min(p.Status(p.nowMillis, 0).InFlight, p.settings.RecordLocks)
	var wereDead int64
	for _, offset := range offsets {
		i := p.search(offset)
		unfinished := i < len(p.runs) && p.runs[i].first <= offset
		dying := unfinished && p.runs[i].state == archiving
		repeated, expired := p.classify(r, offset, start, end)
		revive := !expired && !repeated && (dying || !unfinished && offset < p.next)
		if execute && revive && (dying || int64(result.Revived) >= room) {
			break
		}
		if result.Handled++; expired {
			result.Expired = append(result.Expired, offset)
		} else if revive {
			result.Revived++
		} else if repeated && r.List && !execute {
			result.Repeated = append(result.Repeated, offset)
		}
		if execute && revive {
			if !p.marks.has(offset) { // otherwise its first re-drive has taken it off the count
				wereDead++
			}
			p.forgetDead(offset, offset)
			p.runs = slices.Insert(p.runs, i, run{offset, offset, attributes{sequence: p.sequence + 1}})
		}
		if execute && !expired && offset < p.next {
			p.marks.add(offset, r.Pin || offset < start) // Trim would drop it before the caller has saved its position
		}
	}
	if !execute {
		return result, 0
	}
	p.receipts.add(r, result)
	p.dead = max(p.dead-wereDead, p.kept.jobs)
	p.Counts.Redriven += int64(result.Revived)
	p.compact()
	return result, p.Touch()
}

// classify reports whether the record at an offset of r was re-driven before, and whether the log has lost it.
func (p *Partition) classify(r Redrive, offset, start, end int64) (repeated, expired bool) {
	found, read := r.Found[offset]
	differs := r.Checksums[offset] != 0 && found != r.Checksums[offset]
	missing, replaced := differs || read && found == 0, differs && found != 0 // if replaced, a mark is about the other record
	repeated = r.Once && p.marks.has(offset) && !replaced
	if r.Kept {
		repeated = offset >= start && !p.kept.has(offset)
	}
	return repeated, (offset < start || missing) && !repeated || offset >= end // a restored or truncated log has lost its end
}

// marks are offsets that were re-driven and have not died since, oldest first. A finished record with a mark was
// accepted. Losing a mark can repeat a job; keeping one for a dead record would skip it.
type marks struct{ recent, pinned []int64 }

func (m *marks) has(offset int64) bool {
	return slices.Contains(m.recent, offset) || slices.Contains(m.pinned, offset)
}

func (m *marks) add(offset int64, pin bool) {
	list, limit := &m.recent, RecentMarksMax
	if m.remove(offset, offset); pin {
		list, limit = &m.pinned, pinnedMarksMax
	}
	*list = append((*list)[max(len(*list)+1-limit, 0):], offset)
}

func (m *marks) remove(first, last int64) {
	within := func(offset int64) bool { return first <= offset && offset <= last }
	m.recent, m.pinned = slices.DeleteFunc(m.recent, within), slices.DeleteFunc(m.pinned, within)
}

// Marks encodes the re-drive marks, leader epochs and receipts, or returns nil. They must be stored and replaced together with Snapshot.
func (p *Partition) Marks() (encoded []byte) {
	if len(p.marks.recent)+len(p.marks.pinned)+len(p.epochs)+len(p.receipts) == 0 {
		return nil
	}
	encoded = appendOffsets(appendOffsets(nil, p.marks.recent), p.marks.pinned)
	return p.appendReceipts(p.appendEpochs(encoded))
}

// RestoreMarks decodes the result of Marks. It drops malformed marks, which must not stop the queue.
func (p *Partition) RestoreMarks(encoded []byte) {
	r := snapshotReader{rest: encoded}
	if restored := (marks{r.offsets(RecentMarksMax), r.offsets(pinnedMarksMax)}); !r.failed {
		p.marks = restored
		p.restoreEpochs(r)
		p.restoreReceipts(r)
	}
}

func appendOffsets(encoded []byte, offsets []int64) []byte {
	encoded = binary.AppendVarint(encoded, int64(len(offsets)))
	var before int64
	for _, offset := range offsets {
		encoded, before = binary.AppendVarint(encoded, offset-before), offset
	}
	return encoded
}

func (r *snapshotReader) offsets(limit int64) (offsets []int64) {
	var offset int64
	for range r.number(0, limit) {
		offset += r.number(-offset, math.MaxInt64-offset)
		offsets = append(offsets, offset)
	}
	return offsets
}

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
	// Once is for the offsets of dead letters. It leaves out those that are no longer dead.
	Once bool `json:",omitempty"`
	// EarlierTopic says that those letters are not from the queue's current dead-letter topic.
	EarlierTopic bool `json:",omitempty"`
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
	// Unreadable is set by the leader if a record that it has not found may only be corrupt.
	Unreadable bool `json:"-"`
	// LettersStuck is set by the leader while it cannot write dead letters.
	LettersStuck bool `json:"-"`
	// Adopt, unless nil, makes the request an Adoption.
	Adopt *Adoption `json:",omitempty"`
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
	// Skipped are those that were neither revived nor have expired. Release 0.9.0 and a stored receipt lack them.
	Skipped []int64 `json:",omitempty"`
}

// Outcome is what a re-drive has done with one job.
type Outcome string

// The outcomes.
const (
	OutcomeRedriven Outcome = "redriven"
	// OutcomeNotDead is unfinished, done or was re-driven before.
	OutcomeNotDead Outcome = "not_dead"
	// OutcomeNoSuchJob lies beyond the end of its partition, or in a partition that the queue does not read.
	OutcomeNoSuchJob Outcome = "no_such_job"
	// OutcomeRemoved has lost its record.
	OutcomeRemoved Outcome = "removed"
	// OutcomeNotReached comes after the point at which the re-drive stopped.
	OutcomeNotReached Outcome = "not_reached"
	// OutcomeUnknown may have been re-driven.
	OutcomeUnknown Outcome = "unknown"
)

// Outcome returns what has happened to the offset at index i of the request.
func (r Redriven) Outcome(i int, offset int64) Outcome {
	switch {
	case i >= r.Handled:
		return OutcomeNotReached
	case slices.Contains(r.Expired, offset):
		return OutcomeRemoved
	case r.Revived == 0 || slices.Contains(r.Skipped, offset):
		return OutcomeNotDead
	case r.Revived+len(r.Expired)+len(r.Skipped) < r.Handled:
		return OutcomeUnknown
	}
	return OutcomeRedriven
}

// Redrive makes finished offsets available with a delivery count of 0. The log holds the offsets from start to end,
// end excluded. It stops at an offset whose dead letter is being written, and when Settings.RecordLocks records are waiting.
// Locked records have as much room again, so that busy workers cannot keep a re-drive out. It also stops when the next store
// has no room for more pages of dead jobs. A dry run does not stop.
func (p *Partition) Redrive(r Redrive, start, end int64) (result Redriven, sequence uint64) {
	p.Trim(start)
	result.Checked = r.Found != nil && len(r.Checksums) > 0
	if r.Adopt != nil {
		result = p.adopt(r, start, end)
		return result, p.sequence // a repeated adoption needs no store for the jobs that are listed already
	}
	offsets, execute := r.Offsets, len(r.Check) == 0
	if !execute {
		offsets = r.Check
	}
	if first, repeated := p.receipts.replay(r); repeated && execute {
		return p.withLosses(first, r, start, end), p.Touch() // the first may not be durable yet
	}
	room := p.room() + min(p.Status(0, 0).InFlight, p.settings.RecordLocks)
	find := p.kept.finder()
	var revived, removed []Hole
	var added int64
	lastPage := -1
	for _, offset := range offsets {
		listed, unfinished := find(offset), p.unfinishedAt(offset)
		repeated, expired := p.classify(r, offset, listed, start, end)
		dying := unfinished != nil && unfinished.state == archiving
		revive := !expired && !repeated && (dying || unfinished == nil && offset < p.next)
		if execute && revive && (dying && !(r.LettersStuck && p.ledger.complete) || !dying && added >= room) {
			break
		}
		if page := p.kept.search(offset); execute && listed != nil && page != lastPage {
			if !p.takeBulkPage() {
				break
			}
			lastPage = page
		}
		result.Handled++
		switch {
		case expired:
			result.Expired = append(result.Expired, offset)
			if found, read := r.Found[offset]; read && found == 0 && !r.Unreadable {
				removed = append(removed, Hole{offset, offset})
			}
			continue
		case revive:
			result.Revived++
		default:
			result.Skipped = append(result.Skipped, offset)
			if repeated && r.List && !execute {
				result.Repeated = append(result.Repeated, offset)
			}
		}
		if execute && revive {
			if listed == nil && !p.ledger.isExactAt(offset) && !p.marks.has(offset) { // its first re-drive has taken a marked job off the count
				p.ledger.unlisted = max(p.ledger.unlisted-1, 0)
			}
			if !dying {
				added++
			}
			i, j := p.isolate(offset, offset) // a job that is no longer dead needs no letter
			p.runs = slices.Replace(p.runs, i, j, run{offset, offset, attributes{sequence: p.sequence + 1}})
		}
		if revive || r.Kept && listed != nil && !dying { // a Mixed range can include unfinished jobs
			revived = append(revived, Hole{offset, offset})
		}
		if execute && offset < p.next && (revive || !r.Kept) {
			// Trim would drop a recent mark before a run has saved a position after the job's letter.
			p.marks.add(offset, r.Pin || offset < start || r.Kept && p.settings.DeadLetters)
		}
	}
	if !execute {
		return result, 0
	}
	if r.Once && p.ledger.complete {
		p.forgetLettered(revived)
	} else {
		p.forgetDead(revived...)
	}
	p.countRemoved(p.forgetDead(removed...))
	p.receipts.add(r, result)
	p.Counts.Redriven += int64(result.Revived)
	p.compact()
	return result, p.Touch()
}

// classify reports whether the record at an offset of r is known not to be dead, and whether the log has lost it. listed
// is its range in the list, or nil.
func (p *Partition) classify(r Redrive, offset int64, listed *run, start, end int64) (repeated, expired bool) {
	found, read := r.Found[offset]
	differs := r.Checksums[offset] != 0 && found != r.Checksums[offset]
	gone := offset < start || differs || read && found == 0
	switch {
	case r.Kept:
		repeated = offset >= start && listed == nil
	case !r.Once, differs && found != 0: // a mark would be about the record that has replaced this one
	case p.ledger.judges(r, offset) && !gone:
		repeated = listed == nil
	default:
		repeated = p.marks.has(offset) && !(gone && offset >= p.next) // after a reset, that job has yet to run
	}
	return repeated, gone && !repeated || offset >= end // a restored or truncated log has lost its end
}

// marks are offsets that a re-drive or a reset has made available again and that have not died since, oldest first. They
// judge the dead letters that the list cannot: those whose record is gone, and those below deadLedger.exactFrom. Losing
// a mark can repeat a job; keeping one for a job that is dead or has never run would skip it.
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
	if first > last {
		return
	}
	within := func(offset int64) bool { return first <= offset && offset <= last }
	m.recent, m.pinned = slices.DeleteFunc(m.recent, within), slices.DeleteFunc(m.pinned, within)
}

// MarkReset completes a Reset, given the earlier state. The jobs that the reset skips lose their marks. If the queue has
// dead letters, the dead jobs that will run again get one, as far as there is room.
func (p *Partition) MarkReset(snapshot, marks []byte, dead []DeadPage, deadLetters bool) {
	earlier, err := Restore(snapshot)
	if err != nil || !p.ledger.complete {
		return
	}
	earlier.RestoreMarks(marks)
	skip := func(first, last int64) { p.marks.remove(max(first, p.ledger.exactFrom), min(last, p.next-1)) }
	earlier.eachUnfinished(func(r *run) { skip(r.first, r.last) })
	skip(earlier.next, math.MaxInt64)
	if !deadLetters || earlier.RestoreDead(dead) != nil {
		return
	}
	for _, jobs := range earlier.ListDead(p.next, pinnedMarksMax).Ranges {
		for offset := jobs.First; offset <= jobs.Last && len(p.marks.pinned) < pinnedMarksMax; offset++ {
			p.marks.pinned = append(p.marks.pinned, offset)
		}
	}
}

// Marks encodes the re-drive marks, leader epochs, receipts and the ledger of dead jobs, or returns nil. They must be stored and replaced together with Snapshot.
func (p *Partition) Marks() (encoded []byte) {
	if len(p.marks.recent)+len(p.marks.pinned)+len(p.epochs)+len(p.receipts) == 0 && !p.ledger.complete {
		return nil
	}
	encoded = appendOffsets(appendOffsets(nil, p.marks.recent), p.marks.pinned)
	return p.appendLedger(p.appendReceipts(p.appendEpochs(encoded)))
}

// RestoreMarks decodes the result of Marks. It drops malformed marks, which must not stop the queue.
func (p *Partition) RestoreMarks(encoded []byte) {
	r := snapshotReader{rest: encoded}
	if restored := (marks{r.offsets(RecentMarksMax), r.offsets(pinnedMarksMax)}); !r.failed {
		p.marks = restored
		p.restoreEpochs(r)
		p.restoreReceipts(&r)
		p.restoreLedger(&r)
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

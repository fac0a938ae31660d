package share

import (
	"encoding/binary"
	"math"
	"slices"
)

// Below feature level 7, a job that gets a dead letter is counted but not listed. CompleteDeadList ends that: every job
// that dies afterwards is listed. The broker then reads the earlier letters once, and adds their jobs with an Adoption.

// ledgerVersion begins the stored form of a deadLedger.
const ledgerVersion = 1

// deadLedger has what the list of dead jobs does not show.
type deadLedger struct {
	// complete says that every job is listed when it dies. Only then are the other fields stored.
	complete bool
	// exactFrom is the offset from which a job is dead if and only if it is listed. Below it, dead letters may know better.
	exactFrom int64
	// earlierUntil is exactFrom for the letters of an earlier dead-letter topic, which an Adoption does not read.
	earlierUntil int64
	// unlisted counts the dead jobs that only their letters know.
	unlisted int64
	// removed counts the dead jobs whose records have left the log since the last reset.
	removed int64
}

func (l *deadLedger) isExactAt(offset int64) bool { return l.complete && offset >= l.exactFrom }

// judges reports whether the list decides if the letter for an offset of r is valid.
func (l *deadLedger) judges(r Redrive, offset int64) bool {
	return l.isExactAt(offset) && (!r.EarlierTopic || offset >= l.earlierUntil)
}

func (p *Partition) deadCount() int64 { return p.kept.jobs + p.ledger.unlisted }

// CompleteDeadList lists every job that dies from now on, and those that wait for their letters.
func (p *Partition) CompleteDeadList() {
	if p.ledger.complete {
		return
	}
	p.ledger.complete, p.ledger.exactFrom = true, p.next
	for i := range p.runs {
		if p.runs[i].state == archiving {
			p.listUnlisted(&p.runs[i])
		}
	}
	if p.deadCount() > 0 {
		p.Touch()
	}
}

// listUnlisted lists a run that has only been counted.
func (p *Partition) listUnlisted(r *run) {
	p.ledger.unlisted = max(p.ledger.unlisted-r.size(), 0)
	p.keepDead(r)
}

// trimDead removes the dead jobs below the log start.
func (p *Partition) trimDead(start int64) {
	if len(p.kept.pages) > 0 && p.kept.first < start {
		p.countRemoved(p.forgetDead(Hole{0, start - 1}))
	}
	if room := max(p.ledger.exactFrom-start, 0); p.ledger.complete && p.ledger.unlisted > room {
		p.countRemoved(p.ledger.unlisted - room)
		p.ledger.unlisted = room
		p.Touch()
	}
}

func (p *Partition) countRemoved(jobs int64) {
	if p.ledger.complete {
		p.ledger.removed += jobs
	}
}

// NeedsDeadPages reports whether a state that was restored without its pages needs them to count its dead jobs in a log
// that begins at start.
func (p *Partition) NeedsDeadPages(start int64) bool {
	if p.ledger.complete {
		return p.kept.jobs > 0 && p.kept.first < start
	}
	return p.deadCount() > 0 // only the pages say how many of them are listed
}

// Adoption turns a Redrive into a request that delivers nothing, and lists the jobs of earlier dead letters.
type Adoption struct {
	// Letters describe Redrive.Offsets.
	Letters []Letter `json:",omitempty"`
	// Last says that no letter follows. The jobs that are still unlisted then leave the count.
	Last bool `json:",omitempty"`
	// Expired is how many of those may be counted as removed. It is math.MaxInt64 if there were no letters to count.
	Expired int64 `json:",omitempty"`
}

func (p *Partition) adopt(r Redrive, start, end int64) (result Redriven) {
	if !p.ledger.complete {
		return result
	}
	var jobs []run
	find := p.kept.finder()
	for _, offset := range r.Offsets {
		result.Handled++
		listed := find(offset)
		repeated, expired := p.classify(r, offset, listed, start, end)
		i := slices.IndexFunc(r.Adopt.Letters, func(l Letter) bool { return l.Offset == offset })
		mayBeRepaired := r.Unreadable && r.Found[offset] == 0 && start <= offset && offset < end
		switch {
		case p.ledger.isExactAt(offset):
		case expired && !mayBeRepaired:
			result.Expired = append(result.Expired, offset)
		case i >= 0 && !repeated && listed == nil && p.unfinishedAt(offset) == nil:
			l := r.Adopt.Letters[i]
			job := attributes{count: max(l.Count, 0), cause: min(max(l.Cause, Rejected), Exhausted), reason: l.Reason[:min(len(l.Reason), ReasonBytesMax)]}
			jobs = appendRun(jobs, run{offset, offset, job})
		}
	}
	for i := range jobs {
		p.listUnlisted(&jobs[i])
	}
	if r.Adopt.Last {
		p.endAdoption(r.Adopt.Expired, start)
	}
	return result
}

// endAdoption makes the list the only authority on the letters that were read. The count cannot show whether an earlier
// dead-letter topic has others, because release 0.9.0 went on counting the jobs that retention had removed.
func (p *Partition) endAdoption(expired, start int64) {
	guessed := expired == math.MaxInt64
	isMixed := func(r run) bool { return r.cause == Mixed }
	if !guessed && !slices.ContainsFunc(p.kept.pages, func(page deadPage) bool { return slices.ContainsFunc(page.decode(), isMixed) }) {
		p.ledger.earlierUntil = max(p.ledger.earlierUntil, p.ledger.exactFrom)
		p.ledger.exactFrom = 0
	}
	p.countRemoved(max(min(p.ledger.unlisted, expired, start), 0))
	p.ledger.unlisted = 0
	p.Touch()
}

// appendLedger follows appendReceipts.
func (p *Partition) appendLedger(encoded []byte) []byte {
	if !p.ledger.complete {
		return encoded
	}
	for _, n := range [...]int64{ledgerVersion, p.ledger.exactFrom, p.ledger.removed, p.kept.jobs, p.kept.first, p.ledger.earlierUntil} {
		encoded = binary.AppendVarint(encoded, n)
	}
	return encoded
}

// restoreLedger leaves the list incomplete if the ledger is missing or malformed.
func (p *Partition) restoreLedger(r *snapshotReader) {
	r.number(ledgerVersion, ledgerVersion)
	exactFrom, removed := r.number(0, math.MaxInt64), r.number(0, math.MaxInt64)
	listed, first := r.number(0, math.MaxInt64), r.number(0, math.MaxInt64)
	earlierUntil := r.number(0, math.MaxInt64)
	if r.failed {
		return
	}
	p.ledger = deadLedger{complete: true, exactFrom: min(exactFrom, p.next), earlierUntil: min(earlierUntil, p.next),
		unlisted: max(p.deadCount()-listed, 0), removed: removed}
	p.kept.jobs, p.kept.first = listed, first
}

// DeadProgress is the part of a Progress that needs feature level 7.
type DeadProgress struct {
	ExactFrom    int64 `json:"exact_from"`
	EarlierUntil int64 `json:"earlier_until,omitempty"`
	Listed       int64 `json:"listed"`
	Removed      int64 `json:"removed,omitempty"`
	// Packed replace the pages with the same ids in Progress.DeadPages, which has one Mixed range for each.
	Packed []DeadPage `json:"packed,omitempty"`
}

// exportDead fills in the dead jobs. The importer drops the listed ones that wait for their letters.
func (p *Partition) exportDead(g *Progress) {
	g.Dead, g.DeadPages = p.deadCount(), p.DeadPages()
	if !p.ledger.complete {
		g.Dead = max(g.Dead-p.Status(0, 0).DeadPending, 0)
		return
	}
	g.DeadList = &DeadProgress{ExactFrom: p.ledger.exactFrom, EarlierUntil: p.ledger.earlierUntil, Listed: p.kept.jobs, Removed: p.ledger.removed}
	for i, page := range p.kept.pages {
		if page.packed() {
			g.DeadList.Packed = append(g.DeadList.Packed, page.DeadPage)
			g.DeadPages[i] = newDeadPage(page.ID, []run{{first: page.first, last: page.last}}, false).DeadPage
		}
	}
}

func (p *Partition) importDead(g *Progress) error {
	p.ledger.unlisted = g.Dead
	l := g.DeadList
	if l == nil {
		return p.RestoreDead(g.DeadPages)
	}
	p.kept.jobs = min(max(l.Listed, 0), g.Dead)
	p.ledger = deadLedger{complete: true, exactFrom: min(max(l.ExactFrom, 0), p.next), earlierUntil: min(max(l.EarlierUntil, 0), p.next),
		unlisted: g.Dead - p.kept.jobs, removed: max(l.Removed, 0)}
	packed := map[int64]bool{}
	for _, page := range l.Packed {
		packed[page.ID] = true
	}
	pages := slices.DeleteFunc(slices.Clone(g.DeadPages), func(page DeadPage) bool { return packed[page.ID] })
	return p.RestoreDead(append(pages, l.Packed...))
}

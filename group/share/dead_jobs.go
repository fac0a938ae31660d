package share

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
)

// A queue lists its dead jobs: the offsets, attempts and reasons of the records that a re-drive can bring back. A job
// joins the list when it dies, and leaves it when it is re-driven or its record leaves the log. The count of dead jobs is
// the size of the list. dead_ledger.go covers the jobs that died before the list was complete.
//
// There can be far more of them than of unfinished records, so they are not in the snapshot. They are held in small
// encoded pages, like the leaves of a B-tree, and a store has the snapshot and only the pages that have changed.
//
// At their limit the pages lose detail, but no job. They drop their reasons and are packed. As a last resort, the ranges
// of a page become one range with the cause Mixed, which knows how many of its offsets are dead, but not which.

const (
	// deadReasonBytesMax bounds the reasons of a share-partition. The oldest pages lose theirs first.
	deadReasonBytesMax = 128 << 10
	// deadBytesMax bounds the held bytes of a share-partition's pages.
	deadBytesMax = 8 << 20
	// bulkPagesMax is how many pages re-drives and LimitDead may rewrite for one store. As with unstoredPagesMax, that
	// keeps the store within one batch of the offsets topic.
	bulkPagesMax = 64
)

// DeadRange describes the dead jobs from First to Last.
type DeadRange struct {
	First    int64  `json:"first"`
	Last     int64  `json:"last"`
	Attempts int16  `json:"attempts"`
	Cause    string `json:"cause"`
	// Reason is the worker's, or the queue's if the worker sent no result. It is empty if it is no longer kept.
	Reason string `json:"reason,omitempty"`
	// Accepted is how many offsets of a mixed range are not dead.
	Accepted int64 `json:"accepted,omitempty"`
}

// Jobs is the number of dead jobs in the range.
func (r DeadRange) Jobs() int64 { return r.Last - r.First + 1 - r.Accepted }

// DeadList is one part of a listing.
type DeadList struct {
	Ranges []DeadRange `json:"ranges"`
	// More says that further jobs follow the last range.
	More bool `json:"more,omitempty"`
	// Next is the first offset that the queue has not begun.
	Next int64 `json:"next"`
	// Start is the log start.
	Start int64 `json:"start,omitempty"`
	// ExactFrom, unless nil, is the offset from which a job is dead only if it is listed.
	ExactFrom *int64 `json:"exact_from,omitempty"`
}

type deadJobs struct {
	// pages are ascending, disjoint and not empty.
	pages []deadPage
	// jobs is the sum of the pages, and first their lowest offset. RestoreMarks sets both without the pages.
	jobs, first int64
	reasonBytes int
	// bytes is the sum of DeadPage.HeldBytes.
	bytes  int
	nextID int64
	// mixedIn counts the offsets that have joined a Mixed range without being dead, since TakeMixedIn.
	mixedIn int64
	changes pageChanges
	// surplus says that the restored pages had more jobs than the ledger, as after a crash within a store.
	surplus bool
	// bulkPages counts towards bulkPagesMax until bulkSequence is committed.
	bulkPages    int
	bulkSequence uint64
}

// takeBulkPage reports whether one more page may be rewritten before the next store. The caller must then call Touch.
func (p *Partition) takeBulkPage() bool {
	d := &p.kept
	if p.committed >= d.bulkSequence {
		d.bulkPages = 0
	}
	if d.bulkPages == bulkPagesMax {
		return false
	}
	d.bulkPages++
	d.bulkSequence = p.sequence + 1
	return true
}

// search returns the index of the first page that ends at or after offset.
func (d *deadJobs) search(offset int64) int {
	return sort.Search(len(d.pages), func(i int) bool { return d.pages[i].last >= offset })
}

// finder returns a function that finds the range with an offset, or returns nil. It keeps the last page decoded, so
// the list must not change while it is in use.
func (d *deadJobs) finder() func(offset int64) *run {
	var runs []run
	decoded := -1
	return func(offset int64) *run {
		i := d.search(offset)
		if i == len(d.pages) {
			return nil
		}
		if i != decoded {
			runs, decoded = d.pages[i].decode(), i
		}
		return runAt(runs, offset)
	}
}

// runAt returns the one of ascending runs that has an offset, or nil.
func runAt(runs []run, offset int64) *run {
	i := sort.Search(len(runs), func(i int) bool { return runs[i].last >= offset })
	if i == len(runs) || runs[i].first > offset {
		return nil
	}
	return &runs[i]
}

// count adds a page to the totals, or with the sign -1 subtracts it.
func (d *deadJobs) count(page *deadPage, sign int) {
	d.jobs += int64(sign) * page.jobs
	d.bytes += sign * page.HeldBytes()
	d.reasonBytes += sign * page.reasonBytes
}

// replaceDeadPages puts runs in the place of the pages from i to j, j excluded.
func (p *Partition) replaceDeadPages(i, j int, runs []run, pack bool) {
	d := &p.kept
	sequence := p.Touch()
	for _, page := range d.pages[i:j] {
		d.count(&page, -1)
		d.changes.note(DeadPage{ID: page.ID}, sequence)
		pack = pack || page.packed()
	}
	pages := paginate(runs, pack)
	for n := range pages {
		page := &pages[n]
		if i+n < j {
			page.ID = d.pages[i+n].ID
		} else {
			page.ID = d.nextID
			d.nextID++
		}
		d.count(page, 1)
		d.changes.note(page.DeadPage, sequence)
	}
	d.pages = slices.Replace(d.pages, i, j, pages...)
	if len(d.pages) > 0 {
		d.first = d.pages[0].first
	}
}

// rewriteDeadPage replaces the runs of page i, and merges a small result with its neighbours.
func (p *Partition) rewriteDeadPage(i int, runs []run, pack bool) {
	p.replaceDeadPages(i, i+1, runs, pack)
	for _, at := range [...]int{i, i - 1} {
		if at < 0 || at+1 >= len(p.kept.pages) {
			continue
		}
		a, b := &p.kept.pages[at], &p.kept.pages[at+1]
		if len(a.Data)+len(b.Data) > deadPageBytesMax/2 || a.ranges+b.ranges > deadPageRangesMax/2 || a.packed() != b.packed() {
			continue
		}
		joined := joinRuns(a.decode(), b.decode())
		if a.packed() && newDeadPage(0, joined, true).HeldBytes() >= a.HeldBytes()+b.HeldBytes() {
			continue // together they cannot be packed as well
		}
		p.replaceDeadPages(at, at+2, joined, false)
	}
}

// keepDead adds the records of a run that has died to the list.
func (p *Partition) keepDead(r *run) {
	d := &p.kept
	added := run{r.first, r.last, attributes{state: archiving, count: r.count, cause: r.cause, reason: r.reason}}
	if n := len(d.pages); n == 0 || d.pages[n-1].last < r.first && d.pages[n-1].packed() { // that one is slow to rewrite
		p.replaceDeadPages(n, n, []run{added}, false)
		return
	}
	for added.first <= r.last {
		i := min(d.search(added.first), len(d.pages)-1)
		runs := d.pages[i].decode()
		at := sort.Search(len(runs), func(n int) bool { return runs[n].last >= added.first })
		if at < len(runs) && runs[at].first <= added.first { // a Mixed range can include unfinished jobs
			added.last = min(r.last, runs[at].last)
			runs[at].untilMillis = max(runs[at].accepted()-added.size(), 0)
		} else {
			added.last = r.last
			if at < len(runs) {
				added.last = min(r.last, runs[at].first-1)
			}
			runs = joinRuns(runs[:at], []run{added}, runs[at:])
		}
		p.rewriteDeadPage(i, runs, false)
		added.first = added.last + 1
	}
	p.LimitDead(deadBytesMax)
}

// LimitDead shrinks the pages to that many held bytes, or to one range each. It drops the oldest reasons first, then
// packs pages, and then turns them into Mixed ranges. It does only as much as fits into one store, so call it again
// after each. A bytesMax of 0 leaves only the share-partition's own limit.
func (p *Partition) LimitDead(bytesMax int) {
	d := &p.kept
	bytesMax = min(cmp.Or(bytesMax, deadBytesMax), deadBytesMax)
	for d.reasonBytes > deadReasonBytesMax || d.reasonBytes > 0 && d.bytes > bytesMax && p.takeBulkPage() {
		i := slices.IndexFunc(d.pages, func(page deadPage) bool { return page.reasonBytes > 0 })
		runs := d.pages[i].decode()
		for n := range runs {
			runs[n].reason = ""
		}
		p.rewriteDeadPage(i, joinRuns(runs), false)
	}
	for d.bytes > bytesMax {
		if i := slices.IndexFunc(d.pages, func(page deadPage) bool { return !page.packTried }); i >= 0 && p.ledger.complete {
			if !p.takeBulkPage() {
				return
			}
			p.rewriteDeadPage(i, d.pages[i].decode(), true)
			continue
		}
		i := d.densestPage()
		if i < 0 || !p.takeBulkPage() {
			return
		}
		page := &d.pages[i]
		d.mixedIn += page.gaps()
		mixed := run{first: page.first, last: page.last}
		if p.ledger.complete {
			mixed.untilMillis = mixed.size() - page.jobs
			p.ledger.exactFrom = max(p.ledger.exactFrom, page.last+1)
		}
		p.rewriteDeadPage(i, []run{mixed}, false)
	}
}

// densestPage returns the index of the page whose merging adds the fewest offsets for each byte that it saves, or -1.
func (d *deadJobs) densestPage() int {
	best, lowest := -1, math.Inf(1)
	for i := range d.pages {
		page := &d.pages[i]
		if page.ranges == 1 {
			continue
		}
		if cost := float64(page.gaps()) / float64(len(page.Data)); cost < lowest {
			best, lowest = i, cost
		}
	}
	return best
}

// TakeMixedIn returns how many offsets LimitDead has added to the dead jobs since the last call.
func (p *Partition) TakeMixedIn() int64 {
	added := p.kept.mixedIn
	p.kept.mixedIn = 0
	return added
}

// editDead passes each page that overlaps one of the ascending holes to edit, together with the holes from there on. It
// returns by how many jobs the list has shrunk.
func (p *Partition) editDead(holes []Hole, edit func([]run, []Hole) []run) int64 {
	d := &p.kept
	before := d.jobs
	for len(holes) > 0 {
		i := d.search(holes[0].First)
		if i == len(d.pages) {
			break
		}
		last := d.pages[i].last
		if d.pages[i].first <= holes[0].Last {
			runs := d.pages[i].decode()
			if edited := edit(slices.Clone(runs), holes); !slices.Equal(edited, runs) {
				p.rewriteDeadPage(i, edited, false)
			}
		} else {
			last = holes[0].Last
		}
		for len(holes) > 0 && holes[0].Last <= last {
			holes = holes[1:]
		}
		if len(holes) > 0 {
			holes[0].First = max(holes[0].First, last+1)
		}
	}
	return before - d.jobs
}

// forgetDead removes the dead jobs in ascending holes, which it may modify, and returns their number.
func (p *Partition) forgetDead(holes ...Hole) int64 {
	return p.editDead(holes, func(runs []run, holes []Hole) []run { return without(runs, holes, false) })
}

// forgetLettered removes single offsets that their dead letters prove to be dead. A Mixed range is not cut, but has one
// dead job less for each, so that it ends with its last letter and none of its accepted jobs runs again.
func (p *Partition) forgetLettered(offsets []Hole) {
	p.editDead(offsets, func(runs []run, offsets []Hole) []run {
		for _, h := range offsets {
			if r := runAt(runs, h.First); r != nil && r.cause == Mixed {
				r.untilMillis++
			}
		}
		return without(slices.DeleteFunc(runs, func(r run) bool { return r.untilMillis >= r.size() }), offsets, true)
	})
}

// ListDead returns up to limit ranges of the dead jobs from an offset on.
func (p *Partition) ListDead(from int64, limit int) DeadList {
	list := DeadList{Next: p.next}
	if p.ledger.complete {
		list.ExactFrom = new(p.ledger.exactFrom)
	}
	for _, page := range p.kept.pages[p.kept.search(from):] {
		for _, r := range without(page.decode(), []Hole{{0, from - 1}}, false) {
			if len(list.Ranges) == limit {
				list.More = true
				return list
			}
			list.Ranges = append(list.Ranges, DeadRange{r.first, r.last, r.count, r.cause.String(), r.reason, r.accepted()})
		}
	}
	return list
}

// DeadPages returns all pages.
func (p *Partition) DeadPages() (pages []DeadPage) {
	for _, page := range p.kept.pages {
		pages = append(pages, page.DeadPage)
	}
	return pages
}

// DeadChanges returns the pages that must be stored together with Snapshot.
func (p *Partition) DeadChanges() []DeadPage { return p.kept.changes.list() }

// RestoreDead takes the stored pages, in any order, after RestoreMarks. It drops the jobs that the queue has yet to
// run, as after a reset or a crash within a store, and those that the ledger has counted as removed.
func (p *Partition) RestoreDead(stored []DeadPage) error {
	var d deadJobs
	for _, page := range stored {
		runs := page.decode()
		if len(runs) == 0 {
			return fmt.Errorf("%w: page %d of its dead jobs is malformed", ErrSnapshot, page.ID)
		}
		restored := newDeadPage(page.ID, runs, page.packed())
		d.pages = append(d.pages, restored)
		d.count(&restored, 1)
		d.nextID = max(d.nextID, page.ID+1)
	}
	slices.SortFunc(d.pages, func(a, b deadPage) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.ID, b.ID)) })
	if len(d.pages) > 0 {
		d.first = d.pages[0].first
	}
	counted, listed, first := p.deadCount(), p.kept.jobs, p.kept.first
	p.kept = d
	for i := 1; i < len(d.pages); i++ {
		if d.pages[i].first <= d.pages[i-1].last {
			p.rebuildDeadPages()
			break
		}
	}
	p.kept.surplus = p.ledger.complete && p.kept.jobs > listed
	if p.kept.surplus {
		if listed == 0 {
			first = p.next
		}
		p.forgetDead(Hole{0, first - 1})
	}
	p.ledger.unlisted = max(counted-p.kept.jobs, 0)
	if p.kept.jobs < listed { // pages were lost or withheld
		p.ledger.exactFrom = p.next
	}
	p.forgetDead(Hole{p.next, math.MaxInt64})
	var unfinished []Hole
	for _, r := range p.runs {
		if r.state != archiving || !p.ledger.complete {
			unfinished = append(unfinished, Hole{r.first, r.last})
		}
	}
	p.forgetUnfinished(unfinished)
	return nil
}

// forgetUnfinished removes the jobs in ascending holes, except from Mixed ranges, which can include unfinished jobs.
func (p *Partition) forgetUnfinished(holes []Hole) {
	p.editDead(holes, func(runs []run, holes []Hole) []run { return without(runs, holes, true) })
}

// rebuildDeadPages repairs pages that overlap, as after a crash within a store or a loss of records in the offsets topic.
func (p *Partition) rebuildDeadPages() {
	var all, disjoint []run
	for _, page := range p.kept.pages {
		all = append(all, page.decode()...)
	}
	slices.SortStableFunc(all, byFirst)
	var end int64
	for _, r := range all {
		if r.last >= end {
			r.first = max(r.first, end)
			disjoint = append(disjoint, r)
			end = r.last + 1
		}
	}
	p.replaceDeadPages(0, len(p.kept.pages), joinRuns(disjoint), false)
}

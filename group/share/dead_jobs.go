package share

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
)

// A queue without a dead-letter topic keeps its dead jobs: the offsets, attempts and reasons of finished records that a
// re-drive can bring back. A job is kept until it is re-driven or its record leaves the log.
//
// There can be far more of them than of unfinished records, so they are not in the snapshot. They are held in small
// encoded pages, like the leaves of a B-tree, and a store has the snapshot and only the pages that have changed.
//
// At their limit the pages lose detail, but no job: the ranges of a page become one range with the cause Mixed. That
// includes the jobs between them, which a re-drive then repeats.

const (
	// deadPageBytesMax is the size above which a page is split. Neighbours that together have half of it are merged.
	deadPageBytesMax = 2 << 10
	// deadReasonBytesMax bounds the reasons of a share-partition. The oldest pages lose theirs first.
	deadReasonBytesMax = 128 << 10
	// deadBytesMax bounds the held bytes of a share-partition's pages.
	deadBytesMax = 8 << 20
)

// DeadPage is the stored form of some dead jobs. In a list of changes, a page without Data was removed.
type DeadPage struct {
	ID int64 `json:"id"`
	// Data is never modified. Its layout is in docs/internals/format/share.md.
	Data []byte `json:"data,omitempty"`
}

// HeldBytes is about what the page takes in a coordinator's memory.
func (page DeadPage) HeldBytes() int {
	const overhead = 64
	return overhead + len(page.Data)
}

// DeadRange describes the dead jobs from First to Last.
type DeadRange struct {
	First    int64  `json:"first"`
	Last     int64  `json:"last"`
	Attempts int16  `json:"attempts"`
	Cause    string `json:"cause"`
	// Reason is the worker's, if it gave one and that is still kept.
	Reason string `json:"reason,omitempty"`
}

// DeadList is one part of a listing.
type DeadList struct {
	Ranges []DeadRange `json:"ranges"`
	// More says that further jobs follow the last range.
	More bool `json:"more,omitempty"`
	// Next is the first offset that the queue has not begun.
	Next int64 `json:"next"`
}

type deadPage struct {
	DeadPage
	first, last int64
	jobs        int64
	ranges      int
	reasonBytes int
}

// gaps counts the offsets within the page that are not dead.
func (page *deadPage) gaps() int64 { return page.last - page.first + 1 - page.jobs }

func newDeadPage(id int64, runs []run) deadPage {
	var w snapshotWriter
	page := deadPage{first: runs[0].first, last: runs[len(runs)-1].last, ranges: len(runs)}
	for i := range runs {
		w.run(&runs[i])
		page.jobs += runs[i].size()
	}
	page.DeadPage = DeadPage{id, w.bytes}
	page.reasonBytes = w.reasonBytes
	return page
}

// runs cannot fail, since a page is encoded here or checked when it is restored.
func (page *deadPage) runs() []run {
	r := snapshotReader{rest: page.Data}
	return r.runs(math.MaxInt64)
}

type deadChange struct {
	data     []byte
	sequence uint64
}

type deadJobs struct {
	// pages are ascending, disjoint and not empty.
	pages       []deadPage
	jobs        int64
	reasonBytes int
	// bytes is the sum of DeadPage.HeldBytes.
	bytes  int
	nextID int64
	// mixedIn counts the offsets that have joined a Mixed range without being dead, since TakeMixedIn.
	mixedIn int64
	// changes has, by id, the pages that no committed store has.
	changes map[int64]deadChange
}

// search returns the index of the first page that ends at or after offset.
func (d *deadJobs) search(offset int64) int {
	return sort.Search(len(d.pages), func(i int) bool { return d.pages[i].last >= offset })
}

func (d *deadJobs) has(offset int64) bool {
	i := d.search(offset)
	return i < len(d.pages) && slices.ContainsFunc(d.pages[i].runs(), func(r run) bool { return r.first <= offset && offset <= r.last })
}

// replaceDeadPages puts runs in the place of the pages from i to j, j excluded.
func (p *Partition) replaceDeadPages(i, j int, runs []run) {
	d := &p.kept
	if d.changes == nil {
		d.changes = map[int64]deadChange{}
	}
	sequence := p.Touch()
	for _, page := range d.pages[i:j] {
		d.jobs -= page.jobs
		d.bytes -= page.HeldBytes()
		d.reasonBytes -= page.reasonBytes
		d.changes[page.ID] = deadChange{nil, sequence}
	}
	pages := paginate(runs)
	for n := range pages {
		page := &pages[n]
		if i+n < j {
			page.ID = d.pages[i+n].ID
		} else {
			page.ID = d.nextID
			d.nextID++
		}
		d.jobs += page.jobs
		d.bytes += page.HeldBytes()
		d.reasonBytes += page.reasonBytes
		d.changes[page.ID] = deadChange{page.Data, sequence}
	}
	d.pages = slices.Replace(d.pages, i, j, pages...)
}

// paginate encodes runs as pages without ids.
func paginate(runs []run) []deadPage {
	if len(runs) == 0 {
		return nil
	}
	if page := newDeadPage(0, runs); len(page.Data) <= deadPageBytesMax {
		return []deadPage{page}
	}
	half := len(runs) / 2
	return append(paginate(runs[:half]), paginate(runs[half:])...)
}

// rewriteDeadPage replaces the runs of page i, and merges a small result with its neighbours.
func (p *Partition) rewriteDeadPage(i int, runs []run) {
	p.replaceDeadPages(i, i+1, runs)
	for _, at := range [...]int{i, i - 1} {
		pages := p.kept.pages
		if at >= 0 && at+1 < len(pages) && len(pages[at].Data)+len(pages[at+1].Data) <= deadPageBytesMax/2 {
			p.replaceDeadPages(at, at+2, joinRuns(pages[at].runs(), pages[at+1].runs()))
		}
	}
}

func joinRuns(lists ...[]run) (joined []run) {
	for _, runs := range lists {
		for _, r := range runs {
			joined = appendRun(joined, r)
		}
	}
	return joined
}

// keepDead adds the records of an archiving run to the dead jobs.
func (p *Partition) keepDead(r *run) {
	d := &p.kept
	p.forgetDead(r.first, r.last) // a Mixed range can include unfinished jobs
	added := []run{{r.first, r.last, attributes{state: archiving, count: r.count, cause: r.cause, reason: r.reason}}}
	if len(d.pages) == 0 {
		p.replaceDeadPages(0, 0, added)
		return
	}
	i := min(d.search(r.first), len(d.pages)-1)
	runs := d.pages[i].runs()
	at := sort.Search(len(runs), func(n int) bool { return runs[n].first > r.first })
	p.rewriteDeadPage(i, joinRuns(runs[:at], added, runs[at:]))
	p.LimitDead(deadBytesMax)
}

// LimitDead shrinks the pages to that many held bytes, or to one range each. It drops the oldest reasons first, and then
// turns pages into Mixed ranges.
func (p *Partition) LimitDead(bytesMax int) {
	d := &p.kept
	for d.reasonBytes > deadReasonBytesMax || d.reasonBytes > 0 && d.bytes > bytesMax {
		i := slices.IndexFunc(d.pages, func(page deadPage) bool { return page.reasonBytes > 0 })
		runs := d.pages[i].runs()
		for n := range runs {
			runs[n].reason = ""
		}
		p.rewriteDeadPage(i, joinRuns(runs))
	}
	for d.bytes > bytesMax {
		i := d.densestPage()
		if i < 0 {
			return
		}
		page := d.pages[i]
		d.mixedIn += page.gaps()
		p.rewriteDeadPage(i, []run{{first: page.first, last: page.last}})
	}
}

// densestPage returns the index of the page whose merging adds the fewest offsets for each range that it saves, or -1.
func (d *deadJobs) densestPage() int {
	best, lowest := -1, math.Inf(1)
	for i := range d.pages {
		page := &d.pages[i]
		if page.ranges == 1 {
			continue
		}
		if cost := float64(page.gaps()) / float64(page.ranges-1); cost < lowest {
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

// forgetDead removes the dead jobs from first to last.
func (p *Partition) forgetDead(first, last int64) {
	d := &p.kept
	for first <= last {
		i := d.search(first)
		if i == len(d.pages) || d.pages[i].first > last {
			return
		}
		var rest []run
		for _, r := range d.pages[i].runs() {
			if r.first < first {
				rest = append(rest, run{r.first, min(r.last, first-1), r.attributes})
			}
			if r.last > last {
				rest = append(rest, run{max(r.first, last+1), r.last, r.attributes})
			}
		}
		first = d.pages[i].last + 1
		p.rewriteDeadPage(i, rest)
	}
}

// ListDead returns up to limit ranges of the dead jobs from an offset on.
func (p *Partition) ListDead(from int64, limit int) DeadList {
	list := DeadList{Next: p.next}
	for _, page := range p.kept.pages[p.kept.search(from):] {
		for _, r := range page.runs() {
			if r.last < from {
				continue
			}
			if len(list.Ranges) == limit {
				list.More = true
				return list
			}
			list.Ranges = append(list.Ranges, DeadRange{max(r.first, from), r.last, r.count, r.cause.String(), r.reason})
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
func (p *Partition) DeadChanges() (pages []DeadPage) {
	if len(p.kept.changes) == 0 { // sorting would allocate in every store
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(p.kept.changes)) {
		pages = append(pages, DeadPage{id, p.kept.changes[id].data})
	}
	return pages
}

// RestoreDead takes the stored pages, in any order. It drops the jobs that the queue has yet to finish, as after a reset.
func (p *Partition) RestoreDead(stored []DeadPage) error {
	var d deadJobs
	for _, page := range stored {
		r := snapshotReader{rest: page.Data}
		runs := r.runs(math.MaxInt64)
		if r.failed || len(runs) == 0 {
			return fmt.Errorf("%w: page %d of its dead jobs is malformed", ErrSnapshot, page.ID)
		}
		restored := newDeadPage(page.ID, runs)
		d.pages = append(d.pages, restored)
		d.jobs += restored.jobs
		d.bytes += restored.HeldBytes()
		d.reasonBytes += restored.reasonBytes
		d.nextID = max(d.nextID, page.ID+1)
	}
	slices.SortFunc(d.pages, func(a, b deadPage) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.ID, b.ID)) })
	p.kept = d
	for i := 1; i < len(d.pages); i++ {
		if d.pages[i].first <= d.pages[i-1].last {
			p.rebuildDeadPages()
			break
		}
	}
	p.forgetDead(p.next, math.MaxInt64)
	for _, r := range p.runs {
		p.forgetDead(r.first, r.last)
	}
	p.dead = max(p.dead, p.kept.jobs)
	return nil
}

// rebuildDeadPages repairs pages that overlap, which they can if the offsets topic has lost some of its records.
func (p *Partition) rebuildDeadPages() {
	var all, disjoint []run
	for _, page := range p.kept.pages {
		all = append(all, page.runs()...)
	}
	slices.SortStableFunc(all, func(a, b run) int { return cmp.Compare(a.first, b.first) })
	var end int64
	for _, r := range all {
		if r.last >= end {
			r.first = max(r.first, end)
			disjoint = appendRun(disjoint, r)
			end = r.last + 1
		}
	}
	p.replaceDeadPages(0, len(p.kept.pages), disjoint)
}

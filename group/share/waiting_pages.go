package share

// The pages of waiting jobs are small and sorted by offset, like those of dead jobs, and a store has only those that have
// changed. The snapshot has their summary. That describes the queue without them, and shows whether any is missing.
//
// A run in a page has a due time, or none if it is a follower. The layout is in docs/internals/format/share.md.

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"sort"
)

const (
	// waitingPageBytesMax is the size above which a page is split. Neighbours that together have half of it are merged.
	waitingPageBytesMax = 1 << 10
	// overdueMillis is the due time of a parked job that only waits for its turn.
	overdueMillis = 1

	// The flags of a run in a page.
	waitingDue   = 1
	waitingKeyed = 2
	waitingKey   = 4
	waitingRange = 8
)

// WaitingPage is the stored form of some waiting jobs.
type WaitingPage = DeadPage

// waitingSummary describes some parked jobs.
type waitingSummary struct {
	jobs, followers int64
	// unkeyed counts the jobs whose key is not known.
	unkeyed     int64
	first, last int64
	// No due time lies outside these two.
	earliestMillis, latestMillis int64
}

func (s *waitingSummary) include(other *waitingSummary) {
	if s.jobs == 0 {
		*s = *other
		return
	}
	s.jobs += other.jobs
	s.followers += other.followers
	s.unkeyed += other.unkeyed
	s.first, s.last = min(s.first, other.first), max(s.last, other.last)
	s.earliestMillis, s.latestMillis = min(s.earliestMillis, other.earliestMillis), max(s.latestMillis, other.latestMillis)
}

func summaryOf(r *run) *waitingSummary {
	s := &waitingSummary{jobs: r.size(), first: r.first, last: r.last, earliestMillis: r.untilMillis, latestMillis: r.untilMillis}
	if r.untilMillis == 0 {
		s.followers, s.earliestMillis = r.size(), math.MaxInt64
	}
	if !r.keyed {
		s.unkeyed = r.size()
	}
	return s
}

type waitingPage struct {
	WaitingPage
	waitingSummary
}

func newWaitingPage(runs []run) (page waitingPage) {
	w := snapshotWriter{bytes: make([]byte, 0, 16+8*len(runs))}
	for i := range runs {
		w.waitingRun(&runs[i])
		page.include(summaryOf(&runs[i]))
	}
	page.Data = slices.Clone(w.bytes) // it is kept for long, so it gets no spare capacity
	return page
}

// runs cannot fail, since a page is encoded here or checked when it is restored.
func (page *waitingPage) runs() []run {
	r := snapshotReader{rest: page.Data}
	return r.waitingRuns(math.MaxInt64)
}

func (w *snapshotWriter) waitingRun(r *run) {
	var flags int64
	if r.untilMillis != 0 {
		flags |= waitingDue
	}
	if r.keyed {
		flags |= waitingKeyed
	}
	if r.key != 0 {
		flags |= waitingKey
	}
	if r.size() > 1 {
		flags |= waitingRange
	}
	w.number(flags)
	w.number(r.first - w.end)
	w.number(int64(r.count))
	w.end = r.last + 1
	if flags&waitingRange != 0 {
		w.number(r.size())
	}
	if flags&waitingDue != 0 {
		w.number(r.untilMillis - w.dueMillis)
		w.dueMillis = r.untilMillis
	}
	if flags&waitingKey != 0 {
		w.bytes = binary.BigEndian.AppendUint64(w.bytes, r.key)
	}
}

// waitingRuns reads the remaining bytes as parked runs below next.
func (r *snapshotReader) waitingRuns(next int64) []run {
	const runBytesMin, keyBytes = 4, 8
	runs := make([]run, 0, len(r.rest)/runBytesMin)
	var end, dueMillis int64
	for len(r.rest) > 0 {
		flags := r.number(0, 2*waitingRange-1)
		one := run{first: end + r.number(0, next-end-1)}
		one.count, one.keyed = int16(r.number(0, math.MaxInt16)), flags&waitingKeyed != 0
		end = one.first + 1
		if flags&waitingRange != 0 {
			end = one.first + r.number(2, next-one.first)
		}
		one.last = end - 1
		if flags&waitingDue != 0 {
			dueMillis += r.number(1-dueMillis, math.MaxInt64-dueMillis)
			one.untilMillis = dueMillis
		}
		if flags&waitingKey != 0 && len(r.rest) >= keyBytes {
			one.key, r.rest = binary.BigEndian.Uint64(r.rest), r.rest[keyBytes:]
		}
		hasKey := one.key != 0 && one.keyed && one.size() == 1
		if hasKey != (flags&waitingKey != 0) || one.untilMillis == 0 && !hasKey {
			r.rest, r.failed = nil, true
		}
		runs = append(runs, one)
	}
	return runs
}

// paginateWaiting encodes runs as pages without ids. It splits at round offsets, so a change moves no distant boundary.
func paginateWaiting(runs []run) []waitingPage {
	if len(runs) == 0 {
		return nil
	}
	if len(runs) <= waitingPageBytesMax {
		if page := newWaitingPage(runs); len(page.Data) <= waitingPageBytesMax {
			return []waitingPage{page}
		}
	}
	low, high := runs[0].first, runs[len(runs)-1].first
	shift := bits.Len64(uint64(low^high)) - 1
	at := sort.Search(len(runs), func(i int) bool { return runs[i].first >= high>>shift<<shift })
	return append(paginateWaiting(runs[:at]), paginateWaiting(runs[at:])...)
}

// waitingJobs are the parked jobs of a share-partition.
type waitingJobs struct {
	// waitingSummary is that of all pages, except that its due times may be too far apart until the next summarize.
	waitingSummary
	// pages are ascending, disjoint and not empty. Between Restore and RestoreWaiting there is only their summary.
	pages []waitingPage
	keys  parkedKeys
	// bytes is the sum of WaitingPage.HeldBytes.
	bytes  int
	nextID int64
	// sequence must be committed before a job from the pages is delivered.
	sequence uint64
	changes  pageChanges
	refused  bool
	// repaired says that RestoreWaiting has found pages that do not match the snapshot.
	repaired bool
}

func (w *waitingJobs) lacksPages() bool { return w.jobs > 0 && len(w.pages) == 0 }

// search returns the index of the first page that ends at or after offset.
func (w *waitingJobs) search(offset int64) int {
	return sort.Search(len(w.pages), func(i int) bool { return w.pages[i].last >= offset })
}

func (w *waitingJobs) summarize() {
	w.waitingSummary = waitingSummary{}
	for i := range w.pages {
		w.include(&w.pages[i].waitingSummary)
	}
}

// firstUnkeyed returns the lowest parked offset whose key is not known, or math.MaxInt64.
func (w *waitingJobs) firstUnkeyed() int64 {
	for i := 0; w.unkeyed > 0 && i < len(w.pages); i++ {
		if w.pages[i].unkeyed > 0 {
			runs := w.pages[i].runs()
			return runs[slices.IndexFunc(runs, func(r run) bool { return !r.keyed })].first
		}
	}
	return math.MaxInt64
}

// replaceWaitingPages puts runs in the place of the pages from i to j, j excluded.
func (p *Partition) replaceWaitingPages(i, j int, runs []run) {
	w, sequence := &p.waiting, p.Touch()
	for _, page := range w.pages[i:j] {
		w.jobs -= page.jobs
		w.followers -= page.followers
		w.unkeyed -= page.unkeyed
		w.bytes -= page.HeldBytes()
		w.changes.note(WaitingPage{ID: page.ID}, sequence)
	}
	pages := paginateWaiting(runs)
	for n := range pages {
		page := &pages[n]
		if i+n < j {
			page.ID = w.pages[i+n].ID
		} else {
			page.ID = w.nextID
			w.nextID++
		}
		w.include(&page.waitingSummary)
		w.bytes += page.HeldBytes()
		w.changes.note(page.WaitingPage, sequence)
	}
	w.pages = slices.Replace(w.pages, i, j, pages...)
	if len(w.pages) > 0 {
		w.first, w.last = w.pages[0].first, w.pages[len(w.pages)-1].last
	}
}

// addWaiting parks ascending runs.
func (p *Partition) addWaiting(added []run) {
	w := &p.waiting
	for i := range added {
		w.keys.add(&added[i])
	}
	if len(w.pages) == 0 {
		p.replaceWaitingPages(0, 0, added)
		return
	}
	for len(added) > 0 {
		i, n := min(w.search(added[0].first), len(w.pages)-1), len(added)
		if i < len(w.pages)-1 {
			n = sort.Search(n, func(k int) bool { return added[k].first > w.pages[i].last })
		}
		p.replaceWaitingPages(i, i+1, mergeRuns(w.pages[i].runs(), added[:n]))
		added = added[n:]
	}
}

// mergeRuns merges two ascending lists that do not overlap.
func mergeRuns(a, b []run) []run {
	merged := make([]run, 0, len(a)+len(b))
	for len(a)+len(b) > 0 {
		if len(b) == 0 || len(a) > 0 && a[0].first < b[0].first {
			merged, a = appendRun(merged, a[0]), a[1:]
		} else {
			merged, b = appendRun(merged, b[0]), b[1:]
		}
	}
	return merged
}

// takeRange removes and returns the parked jobs in a range.
func (p *Partition) takeRange(span Hole) []run {
	return p.takeWaiting(span, math.MaxInt64, func(*waitingPage) bool { return true }, func(*run) bool { return true })
}

// takeWaiting removes and returns the first jobs in a range, up to budget, whose page and run are wanted.
func (p *Partition) takeWaiting(span Hole, budget int64, wantsPage func(*waitingPage) bool, wantsRun func(*run) bool) (taken []run) {
	w := &p.waiting
	for i := w.search(span.First); budget > 0 && i < len(w.pages) && w.pages[i].first <= span.Last; i++ {
		page := w.pages[i]
		if !wantsPage(&w.pages[i]) {
			continue
		}
		runs, before := page.runs(), len(taken)
		rest := make([]run, 0, len(runs)+1)
		for _, r := range runs {
			piece := run{max(r.first, span.First), min(r.last, span.Last), r.attributes}
			if piece.first > piece.last || budget == 0 || !wantsRun(&r) {
				rest = append(rest, r)
				continue
			}
			piece.last = piece.first + min(piece.size(), budget) - 1
			budget -= piece.size()
			taken = append(taken, piece)
			w.keys.remove(&piece)
			if r.first < piece.first {
				rest = append(rest, run{r.first, piece.first - 1, r.attributes})
			}
			if r.last > piece.last {
				rest = append(rest, run{piece.last + 1, r.last, r.attributes})
			}
		}
		if len(taken) > before {
			p.shrinkWaitingPage(i, rest)
			span.First = page.last + 1
			i = w.search(span.First) - 1
		}
	}
	p.order.stale = p.order.stale || len(taken) > 0
	return taken
}

// shrinkWaitingPage replaces the runs of page i, and merges a small result with its neighbours.
func (p *Partition) shrinkWaitingPage(i int, runs []run) {
	p.replaceWaitingPages(i, i+1, runs)
	for _, at := range [...]int{i, i - 1} {
		pages := p.waiting.pages
		if at >= 0 && at+1 < len(pages) && len(pages[at].Data)+len(pages[at+1].Data) <= waitingPageBytesMax/2 {
			p.replaceWaitingPages(at, at+2, mergeRuns(pages[at].runs(), pages[at+1].runs()))
		}
	}
}

// WaitingPages returns all pages.
func (p *Partition) WaitingPages() (pages []WaitingPage) {
	for _, page := range p.waiting.pages {
		pages = append(pages, page.WaitingPage)
	}
	return pages
}

// WaitingChanges returns the pages that must be stored together with Snapshot.
func (p *Partition) WaitingChanges() []WaitingPage { return p.waiting.changes.list() }

// HasWaitingPages reports whether a snapshot is incomplete without pages of waiting jobs.
func HasWaitingPages(snapshot []byte) bool {
	return len(snapshot) > 0 && snapshot[0] == snapshotVersionWaiting
}

// NeedsWaitingPages reports whether Status would be inexact without RestoreWaiting, for a log that begins at start.
func (p *Partition) NeedsWaitingPages(nowMillis, start int64) bool {
	w := &p.waiting
	return w.lacksPages() && (w.first < start || w.earliestMillis <= nowMillis && nowMillis < w.latestMillis)
}

// ObsoleteWaitingPages returns a function that reports whether RestoreWaiting ignores a page with that data after
// the snapshot. Retention can remove more pages than one batch of the offsets topic holds, so their removal is stored
// after the snapshot.
func ObsoleteWaitingPages(snapshot []byte) func(data []byte) bool {
	if !HasWaitingPages(snapshot) {
		return new(waitingSummary).excludes
	}
	r := snapshotReader{rest: snapshot[1:]}
	return r.header(true).waiting.excludes
}

// excludes reports whether a page begins outside the offsets of the summary, and so is not one of its pages.
func (s *waitingSummary) excludes(data []byte) bool {
	r := snapshotReader{rest: data}
	r.number(0, 2*waitingRange-1)
	first := r.number(0, math.MaxInt64)
	return !r.failed && (s.jobs == 0 || first < s.first || first > s.last)
}

// WaitingRepaired reports whether RestoreWaiting has made jobs due that may have been finished.
func (p *Partition) WaitingRepaired() bool { return p.waiting.repaired }

// RestoreWaiting takes the stored pages, in any order. If they do not match the snapshot, as after a loss of records in
// the offsets topic, every job that they might have had is due. WaitingChanges has that repair, and the removal of
// obsolete pages.
func (p *Partition) RestoreWaiting(stored []WaitingPage) {
	w := waitingJobs{}
	intact := true
	decoded := map[int64][]run{}
	for _, page := range stored {
		w.nextID = max(w.nextID, page.ID+1)
		if p.waiting.excludes(page.Data) {
			w.changes.note(WaitingPage{ID: page.ID}, p.Touch())
			continue
		}
		r := snapshotReader{rest: page.Data}
		runs := r.waitingRuns(p.next)
		if r.failed || len(runs) == 0 || slices.ContainsFunc(runs, p.overlapsRuns) {
			intact = false
			continue
		}
		restored := waitingPage{WaitingPage: page}
		for i := range runs {
			restored.include(summaryOf(&runs[i]))
		}
		w.pages = append(w.pages, restored)
		w.bytes += page.HeldBytes()
		decoded[page.ID] = slices.DeleteFunc(runs, func(r run) bool { return r.key == 0 })
	}
	slices.SortFunc(w.pages, func(a, b waitingPage) int { return cmp.Compare(a.first, b.first) })
	for i, page := range w.pages {
		intact = intact && (i == 0 || w.pages[i-1].last < page.first)
		for n := 0; intact && n < len(decoded[page.ID]); n++ {
			w.keys.add(&decoded[page.ID][n])
		}
	}
	w.summarize()
	p.order.stale = true
	if want := &p.waiting; intact && w.jobs == want.jobs && w.first == want.first && w.last == want.last {
		p.waiting = w
		for i := 0; p.kept.surplus && i < len(w.pages); i++ {
			p.forgetUnfinished(holesOf(w.pages[i].runs()))
		}
		return
	}
	possible := p.possiblyWaiting()
	p.waiting = waitingJobs{nextID: w.nextID, repaired: true}
	for _, page := range stored {
		p.waiting.changes.note(WaitingPage{ID: page.ID}, p.Touch())
	}
	p.addWaiting(possible)
	for _, r := range possible {
		p.forgetDead(Hole{r.first, r.last})
	}
}

func (p *Partition) overlapsRuns(r run) bool {
	i := p.search(r.first)
	return i < len(p.runs) && p.runs[i].first <= r.last
}

// possiblyWaiting returns the offsets that may be parked, judging by the summary alone.
func (p *Partition) possiblyWaiting() (possible []run) {
	w := &p.waiting
	if w.jobs == 0 {
		return nil
	}
	first := w.first
	for _, r := range append(slices.Clone(p.runs[p.search(first):]), run{first: p.next, last: p.next}) {
		if last := min(r.first-1, w.last); first <= last {
			possible = append(possible, run{first, last, attributes{untilMillis: overdueMillis}})
		}
		first = r.last + 1
	}
	return possible
}

// eachUnfinished visits the runs and the parked jobs in ascending order. Without the pages, it takes every offset that
// may be parked for unfinished.
func (p *Partition) eachUnfinished(visit func(*run)) {
	runs := p.runs
	visitAll := func(parked []run) {
		for i := range parked {
			for ; len(runs) > 0 && runs[0].first < parked[i].first; runs = runs[1:] {
				visit(&runs[0])
			}
			visit(&parked[i])
		}
	}
	if p.waiting.lacksPages() {
		visitAll(p.possiblyWaiting())
	}
	for i := range p.waiting.pages {
		visitAll(p.waiting.pages[i].runs())
	}
	for i := range runs {
		visit(&runs[i])
	}
}

// ready counts the parked jobs below an offset that are due or followers.
func (w *waitingJobs) ready(nowMillis, below int64) (jobs int64) {
	if count, exact := w.waitingSummary.ready(nowMillis, below); exact || w.lacksPages() {
		return count
	}
	for i := 0; i < len(w.pages) && w.pages[i].first < below; i++ {
		if count, exact := w.pages[i].ready(nowMillis, below); exact {
			jobs += count
			continue
		}
		for _, r := range w.pages[i].runs() {
			if r.untilMillis <= nowMillis {
				jobs += max(min(r.last+1, below)-r.first, 0)
			}
		}
	}
	return jobs
}

func (s *waitingSummary) ready(nowMillis, below int64) (jobs int64, exact bool) {
	if s.jobs == 0 || nowMillis >= s.latestMillis {
		return s.jobs, s.last < below
	}
	return s.followers, s.last < below && nowMillis < s.earliestMillis
}

func (w *snapshotWriter) summary(s *waitingSummary) {
	for _, n := range [...]int64{s.jobs, s.followers, s.first, s.last - s.first, s.earliestMillis, s.latestMillis} {
		w.number(n)
	}
}

func (r *snapshotReader) summary(next int64) (s waitingSummary) {
	s.jobs = r.number(1, next)
	s.followers, s.first = r.number(0, s.jobs), r.number(0, next-1)
	s.last = s.first + r.number(s.jobs-1, next-1-s.first)
	s.earliestMillis, s.latestMillis = r.number(0, math.MaxInt64), r.number(0, math.MaxInt64)
	return s
}

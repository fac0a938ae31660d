package share

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// A page lists its dead jobs as ranges, at about 5 bytes each. A packed page has a bitmap for each pair of cause and
// attempts instead, which is smaller where dead jobs lie close together. Both layouts are in docs/internals/format/share.md.

const (
	// deadPageBytesMax and deadPageRangesMax are the sizes above which a page is split. Neighbours that together have
	// half of both are merged.
	deadPageBytesMax  = 2 << 10
	deadPageRangesMax = 2048
	// packedPage begins a packed page. Any other begins with a number that is not negative.
	packedPage = -1
)

// DeadPage is the stored form of some dead jobs. In a list of changes, a page without Data was removed.
type DeadPage struct {
	ID int64 `json:"id"`
	// Data is never modified.
	Data []byte `json:"data,omitempty"`
}

// HeldBytes is about what the page takes in a coordinator's memory.
func (page DeadPage) HeldBytes() int {
	const overhead = 64
	return overhead + len(page.Data)
}

func (page DeadPage) packed() bool {
	first, _ := binary.Varint(page.Data)
	return first == packedPage
}

// decode returns nil for a malformed page.
func (page DeadPage) decode() (runs []run) {
	r := snapshotReader{rest: page.Data}
	if page.packed() {
		runs = r.bitmaps()
	} else {
		runs = r.runs(math.MaxInt64)
	}
	if r.failed {
		return nil
	}
	return runs
}

// Including returns the page with the jobs that only an earlier form of it has. The result may exceed the size of a page.
func (page DeadPage) Including(earlier []byte) DeadPage {
	if len(page.Data) == 0 {
		return DeadPage{page.ID, earlier}
	}
	runs := page.decode()
	dropped := without(DeadPage{Data: earlier}.decode(), holesOf(runs), false)
	if len(dropped) == 0 {
		return page
	}
	return newDeadPage(page.ID, joinRuns(slices.SortedFunc(slices.Values(append(runs, dropped...)), byFirst)), page.packed()).DeadPage
}

func byFirst(a, b run) int { return cmp.Compare(a.first, b.first) }

func holesOf(runs []run) []Hole {
	holes := make([]Hole, len(runs))
	for i := range runs {
		holes[i] = Hole{runs[i].first, runs[i].last}
	}
	return holes
}

type deadPage struct {
	DeadPage
	first, last int64
	// offsets is the size of the ranges, and jobs how many of those offsets are dead.
	offsets, jobs int64
	ranges        int
	reasonBytes   int
	// packTried says that the page is packed if that makes it smaller.
	packTried bool
}

// gaps counts the offsets within the page that are in none of its ranges.
func (page *deadPage) gaps() int64 { return page.last - page.first + 1 - page.offsets }

// accepted is how many offsets of a run in a page are not dead. A Mixed run has that number in place of a due time.
func (r *run) accepted() int64 { return min(max(r.untilMillis, 0), r.size()-1) }

func (r *run) deadJobs() int64 { return r.size() - r.accepted() }

// newDeadPage packs the page if that is asked for and makes it smaller.
func newDeadPage(id int64, runs []run, pack bool) deadPage {
	w := snapshotWriter{bytes: make([]byte, 0, 4*len(runs))}
	page := deadPage{first: runs[0].first, last: runs[len(runs)-1].last, ranges: len(runs), packTried: pack}
	for i := range runs {
		w.run(&runs[i])
		page.offsets += runs[i].size()
		page.jobs += runs[i].deadJobs()
	}
	page.DeadPage, page.reasonBytes = DeadPage{id, w.bytes}, w.reasonBytes
	if !pack || w.reasonBytes > 0 {
		return page
	}
	if packed := packRuns(runs, len(page.Data)-1); packed != nil {
		page.Data = packed
	}
	return page
}

// packRuns returns nil if a run is Mixed, if the result would exceed bytesMax, or if a bitmap would be too large to load.
func packRuns(runs []run, bytesMax int) []byte {
	first := runs[0].first
	size := (runs[len(runs)-1].last-first)/8 + 1
	if size > int64(min(bytesMax, deadPageBytesMax)) {
		return nil
	}
	var w snapshotWriter
	for _, n := range [...]int64{packedPage, first, size} {
		w.number(n)
	}
	type kind struct {
		cause    Cause
		attempts int16
	}
	bitmaps := map[kind]int{} // where each begins
	for i := range runs {
		r := &runs[i]
		at, found := bitmaps[kind{r.cause, r.count}]
		if !found {
			w.number(int64(r.cause))
			w.number(int64(r.count))
			at = len(w.bytes)
			if r.cause == Mixed || at+int(size) > bytesMax {
				return nil
			}
			bitmaps[kind{r.cause, r.count}] = at
			w.bytes = append(w.bytes, make([]byte, size)...)
		}
		for bit := r.first - first; bit <= r.last-first; bit++ {
			w.bytes[at+int(bit/8)] |= 1 << (bit % 8)
		}
	}
	return w.bytes
}

// bitmaps reads the remaining bytes as a packed page.
func (r *snapshotReader) bitmaps() (runs []run) {
	r.number(packedPage, packedPage)
	first := r.number(0, math.MaxInt64-8*deadPageBytesMax)
	size := int(r.number(1, deadPageBytesMax))
	for len(r.rest) > 0 {
		kind := attributes{state: archiving, cause: Cause(r.number(int64(Rejected), int64(Exhausted))), count: int16(r.number(0, math.MaxInt16))}
		if len(r.rest) < size {
			r.failed = true
			return nil
		}
		for bit := range 8 * size {
			if r.rest[bit/8]&(1<<(bit%8)) != 0 {
				runs = appendRun(runs, run{first + int64(bit), first + int64(bit), kind})
			}
		}
		r.rest = r.rest[size:]
	}
	slices.SortFunc(runs, byFirst)
	for i := 1; i < len(runs); i++ {
		r.failed = r.failed || runs[i].first <= runs[i-1].last
	}
	return runs
}

// paginate encodes runs as pages without ids.
func paginate(runs []run, pack bool) []deadPage {
	if len(runs) == 0 {
		return nil
	}
	if page := newDeadPage(0, runs, pack); len(page.Data) <= deadPageBytesMax && len(runs) <= deadPageRangesMax {
		return []deadPage{page}
	}
	half := len(runs) / 2
	return append(paginate(runs[:half], pack), paginate(runs[half:], pack)...)
}

// joinRuns concatenates the runs of pages, and merges equal neighbours.
func joinRuns(lists ...[]run) (joined []run) {
	var count int
	for _, runs := range lists {
		count += len(runs)
	}
	joined = make([]run, 0, count)
	for _, runs := range lists {
		for _, r := range runs {
			if r.accepted() > 0 { // the number is about this run alone
				joined = append(joined, r)
			} else {
				joined = appendRun(joined, r)
			}
		}
	}
	return joined
}

// without returns the runs of a page without the offsets in ascending holes. With spareMixed, Mixed runs stay whole.
func without(runs []run, holes []Hole, spareMixed bool) (rest []run) {
	for _, r := range runs {
		for len(holes) > 0 && holes[0].Last < r.first {
			holes = holes[1:]
		}
		before, next := len(rest), r.first
		for _, h := range holes {
			if h.First > r.last || r.cause == Mixed && spareMixed {
				break
			}
			if h.First > next {
				rest = append(rest, run{next, h.First - 1, r.attributes})
			}
			next = min(h.Last, r.last) + 1
		}
		if next <= r.last {
			rest = append(rest, run{next, r.last, r.attributes})
		}
		if r.accepted() > 0 {
			apportion(rest[before:], &r)
		}
	}
	return rest
}

// apportion gives the parts of a Mixed run their share of its dead jobs, since it does not know where they are.
func apportion(parts []run, whole *run) {
	var offsets, given int64
	for i := range parts {
		part := &parts[i]
		offsets += part.size()
		due := int64(math.Round(float64(whole.deadJobs()) * float64(offsets) / float64(whole.size())))
		jobs := min(max(due-given, 1), part.size())
		part.untilMillis = part.size() - jobs
		given += jobs
	}
}

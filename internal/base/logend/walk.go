package logend

// No index counts records, so a walk reads the offsets that it passes. It reads a bounded number of pages. Offsets beyond
// those, and unreadable ones, count as one record each, and the result says so: a user must be able to skip a terabyte,
// or a corrupt batch.

import (
	"context"
	"slices"
)

const (
	// PageBytes is how much a Reader should fetch at a time.
	PageBytes = 128 << 10
	// pagesMax is shared by the partitions of a request, of which each has at least pagesMin.
	pagesMax, pagesMin = 512, 8
	// windowMin is the first step of a backward walk.
	windowMin = 64
)

// Run is the consecutive records with the offsets from From to before To.
type Run struct{ From, To int64 }

// Page is the result of one read.
type Page struct {
	Runs []Run
	// Next is the offset after what was read.
	Next int64
}

// Add appends records in the order of their offsets.
func (p *Page) Add(from, to int64) {
	switch last := len(p.Runs) - 1; {
	case from >= to:
	case last >= 0 && p.Runs[last].To == from:
		p.Runs[last].To = to
	default:
		p.Runs = append(p.Runs, Run{from, to})
	}
}

// Reader reads one page from an offset on. It leaves out markers and, if committed is set, aborted records.
type Reader func(ctx context.Context, from int64, committed bool) (Page, error)

// Walk passes up to Records records on the way from one offset of a log to another, which may be lower.
type Walk struct{ From, Bound, Records int64 }

// Walked is the result of a Walk.
type Walked struct {
	// Offset lies just beyond the last record that was passed, or at the bound if there were too few.
	Offset, Records int64
	// Estimated says that some offsets were taken for records without being read.
	Estimated bool
}

// Estimate is the result if every offset holds a record.
func (w Walk) Estimate() Walked {
	if w.Bound < w.From {
		passed := min(w.Records, w.From-w.Bound)
		return Walked{w.From - passed, passed, passed > 0}
	}
	passed := min(w.Records, w.Bound-w.From)
	return Walked{w.From + passed, passed, passed > 0}
}

// Do walks one of so many partitions. It counts the committed records below stable, and all records from there on.
func (w Walk) Do(ctx context.Context, read Reader, stable int64, partitions int) Walked {
	s := walker{read: read, stable: stable, pages: max(pagesMax/partitions, pagesMin)}
	if w.Bound < w.From {
		return s.backward(ctx, w)
	}
	return s.forward(ctx, w)
}

type walker struct {
	read      Reader
	stable    int64
	pages     int
	estimated bool
}

// page returns the first records between two offsets. It always advances.
func (s *walker) page(ctx context.Context, from, to int64) (page Page) {
	if s.pages > 0 {
		s.pages--
		if read, err := s.read(ctx, from, from < s.stable); err == nil && read.Next > from {
			for _, run := range read.Runs {
				page.Add(max(run.From, from), min(run.To, to))
			}
			page.Next = min(read.Next, to)
			return page
		}
	}
	s.estimated = true
	return Page{[]Run{{from, to}}, to}
}

func (s *walker) forward(ctx context.Context, w Walk) Walked {
	at, passed := w.From, int64(0)
	for at < w.Bound && passed < w.Records {
		page := s.page(ctx, at, w.Bound)
		at = page.Next
		for _, run := range page.Runs {
			taken := min(run.To-run.From, w.Records-passed)
			passed += taken
			if passed == w.Records {
				return Walked{run.From + taken, passed, s.estimated}
			}
		}
	}
	return Walked{at, passed, s.estimated}
}

// backward reads windows of growing size, since a log can only be read forward.
func (s *walker) backward(ctx context.Context, w Walk) Walked {
	at, passed := w.From, int64(0)
	for size := int64(windowMin); at > w.Bound && passed < w.Records; size = min(2*size, 1<<60) {
		first := at - min(max(size, w.Records-passed), at-w.Bound)
		var runs []Run
		for from := first; from < at; {
			page := s.page(ctx, from, at)
			runs, from = append(runs, page.Runs...), page.Next
		}
		at = first
		for _, run := range slices.Backward(runs) {
			taken := min(run.To-run.From, w.Records-passed)
			passed += taken
			if passed == w.Records {
				return Walked{run.To - taken, passed, s.estimated}
			}
		}
	}
	return Walked{at, passed, s.estimated}
}

package share

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Progress is the part of a share-partition that holds in any log with the same offsets. Clusters exchange it as JSON.
type Progress struct {
	// Next is the first offset that was never admitted. Unfinished are ascending and below it.
	Next       int64   `json:"next"`
	Unfinished JobList `json:"unfinished,omitempty"`
	Dead       int64   `json:"dead,omitempty"`
	Lost       int64   `json:"lost,omitempty"`
	// Recent and Pinned are the re-drive marks.
	Recent []int64 `json:"recent,omitempty"`
	Pinned []int64 `json:"pinned,omitempty"`
	// DeadPages has the dead jobs. Those from Next on do not count.
	DeadPages []DeadPage `json:"dead_pages,omitempty"`
	// DeadList is nil unless every dead job is listed.
	DeadList *DeadProgress `json:"dead_list,omitempty"`
}

// Jobs is a range of unfinished offsets, including Last.
type Jobs struct {
	First     int64 `json:"first"`
	Last      int64 `json:"last"`
	Failures  int16 `json:"failures,omitempty"`
	DueMillis int64 `json:"due_ms,omitempty"`
}

// Progress exports a restored state. A record that waits for its dead letter counts as unfinished.
func (p *Partition) Progress() Progress {
	g := Progress{Next: p.next, Lost: p.lost, Recent: p.marks.recent, Pinned: p.marks.pinned}
	p.exportDead(&g)
	p.eachUnfinished(func(r *run) { g.Unfinished = append(g.Unfinished, Jobs{r.first, r.last, r.count, r.untilMillis}) })
	return g
}

// Partition imports the progress. epoch is the leader epoch of the record before Next, or -1.
func (g Progress) Partition(epoch int32) (*Partition, error) {
	p := New(g.Next, epoch)
	p.lost, p.marks = g.Lost, marks{slices.Clone(g.Recent), slices.Clone(g.Pinned)}
	valid, end := min(g.Next, g.Dead, g.Lost) >= 0 && len(g.Recent) <= RecentMarksMax && len(g.Pinned) <= pinnedMarksMax, int64(0)
	for _, j := range g.Unfinished {
		valid, end = valid && end <= j.First && j.First <= j.Last && j.Last < g.Next && j.Failures >= 0, j.Last+1
		p.runs = append(p.runs, run{j.First, j.Last, attributes{count: j.Failures, untilMillis: j.DueMillis}})
	}
	if !valid {
		return nil, fmt.Errorf("%w: its offsets or counts are out of range", ErrSnapshot)
	}
	p.compact()
	if err := p.importDead(&g); err != nil {
		return nil, err
	}
	return p, nil
}

// Within returns the progress for a log that ends at end, with at least one delivery left for every job.
func (g Progress) Within(end int64, deliveryLimit int16) Progress {
	beyond := func(offset int64) bool { return offset >= end }
	capped := Progress{Next: min(g.Next, end), Dead: g.Dead, Lost: g.Lost, DeadPages: g.DeadPages, DeadList: g.DeadList,
		Recent: slices.DeleteFunc(slices.Clone(g.Recent), beyond), Pinned: slices.DeleteFunc(slices.Clone(g.Pinned), beyond)}
	for _, j := range g.Unfinished {
		if j.First < end {
			capped.Unfinished = append(capped.Unfinished, Jobs{j.First, min(j.Last, end-1), min(j.Failures, deliveryLimit-1), j.DueMillis})
		}
	}
	return capped
}

// Passed counts the offsets that are finished in g and not in other.
func (g Progress) Passed(other Progress) (count int64) {
	own := g.Unfinished
	for _, j := range append(slices.Clip(other.Unfinished), Jobs{First: other.Next, Last: math.MaxInt64}) {
		count += max(min(j.Last, g.Next-1)-j.First+1, 0)
		for len(own) > 0 && own[0].Last < j.First {
			own = own[1:]
		}
		for i := 0; i < len(own) && own[i].First <= j.Last; i++ {
			count -= min(own[i].Last, j.Last) - max(own[i].First, j.First) + 1
		}
	}
	return count
}

// SameJobs reports whether the same offsets are finished in both.
func (g Progress) SameJobs(other Progress) bool { return g.Passed(other) == 0 && other.Passed(g) == 0 }

// MissedRedrives counts the offsets that wait in other after a re-drive, and are finished in g without one.
func (g Progress) MissedRedrives(other Progress) (count int64) {
	own := marks{g.Recent, g.Pinned}
	for _, offset := range slices.Concat(other.Recent, other.Pinned) {
		if !other.finished(offset) && g.finished(offset) && !own.has(offset) {
			count++
		}
	}
	return count
}

// MissedReset counts the offsets that wait in other although they were finished in origin, which g continues, unless g
// has re-driven them.
func (g Progress) MissedReset(origin, other Progress) int64 {
	count := origin.Passed(other)
	for _, offset := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Recent, g.Pinned)))) {
		if origin.finished(offset) && !other.finished(offset) && !(&marks{origin.Recent, origin.Pinned}).has(offset) {
			count--
		}
	}
	return min(count, g.Passed(other))
}

func (g Progress) finished(offset int64) bool {
	i, _ := slices.BinarySearchFunc(g.Unfinished, offset, func(j Jobs, offset int64) int { return cmp.Compare(j.Last, offset) })
	return offset < g.Next && (i == len(g.Unfinished) || offset < g.Unfinished[i].First)
}

// Package repair decides which copy supplies each unreadable range of a log, fits that copy's batches to the range, and
// makes the batches that stand for offsets that no copy has. It is pure: package broker does the I/O.
//
// This package is implementation, and can change in any release.
package repair

import (
	"cmp"
	"slices"

	"ringlog/engine"
)

// Ranges is a set of offsets: ascending ranges that are not empty and do not touch.
type Ranges []engine.OffsetRange

// Between returns the offsets [from, to).
func Between(from, to int64) Ranges {
	if from >= to {
		return nil
	}
	return Ranges{{From: from, To: to}}
}

// Union returns the offsets that are in either set.
func (r Ranges) Union(other Ranges) (joined Ranges) {
	all := slices.Concat(r, other)
	slices.SortFunc(all, func(a, b engine.OffsetRange) int { return cmp.Compare(a.From, b.From) })
	for _, x := range all {
		if n := len(joined) - 1; n >= 0 && x.From <= joined[n].To {
			joined[n].To = max(joined[n].To, x.To)
		} else {
			joined = append(joined, x)
		}
	}
	return joined
}

// Without returns the offsets that are not in other.
func (r Ranges) Without(other Ranges) (rest Ranges) {
	for _, x := range r {
		for ; len(other) > 0 && other[0].From < x.To; other = other[1:] {
			rest = append(rest, Between(x.From, other[0].From)...)
			if x.From = max(x.From, other[0].To); x.From >= x.To {
				break
			}
		}
		rest = append(rest, Between(x.From, x.To)...)
	}
	return rest
}

// Within returns the offsets that are in both sets.
func (r Ranges) Within(other Ranges) Ranges { return r.Without(r.Without(other)) }

// Find returns the range that has the offset.
func (r Ranges) Find(offset int64) (engine.OffsetRange, bool) {
	if at := slices.IndexFunc(r, func(x engine.OffsetRange) bool { return x.From <= offset && offset < x.To }); at >= 0 {
		return r[at], true
	}
	return engine.OffsetRange{}, false
}

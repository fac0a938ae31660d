// Package affinity places threads on CPUs and memory on NUMA nodes. Sysfs reads a Topology and the nodes of devices,
// Topology.Plan decides without side effects, and Go, Pin and Bind carry a plan out.
package affinity

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// idLimit is the largest number of CPUs that Linux supports.
const idLimit = 8192

// Set holds CPU or node numbers in ascending order.
type Set []int

// NewSet sorts ids and removes duplicates.
func NewSet(ids ...int) Set { return slices.Compact(slices.Sorted(slices.Values(ids))) }

// ParseSet reads the kernel's list format, such as "0-3,8".
func ParseSet(text string) (Set, error) {
	var ids []int
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(strings.TrimSpace(part), "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 16)
		last, lastErr := strconv.ParseUint(to, 10, 16)
		if firstErr != nil || lastErr != nil || first > last || last >= idLimit {
			return nil, fmt.Errorf("%q is not a number or an ascending range below %d", part, idLimit)
		}
		for id := first; id <= last; id++ {
			ids = append(ids, int(id))
		}
	}
	return NewSet(ids...), nil
}

// String writes the kernel's list format.
func (s Set) String() string {
	var parts []string
	for i := 0; i < len(s); i++ {
		first := i
		for i+1 < len(s) && s[i+1] == s[i]+1 {
			i++
		}
		part := strconv.Itoa(s[first])
		if i > first {
			part += "-" + strconv.Itoa(s[i])
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ",")
}

// Has reports whether id is in s.
func (s Set) Has(id int) bool {
	_, found := slices.BinarySearch(s, id)
	return found
}

// With returns the union of s and ids.
func (s Set) With(ids ...int) Set { return NewSet(slices.Concat(s, ids)...) }

// Without returns the members of s that are not in other.
func (s Set) Without(other Set) Set { return slices.DeleteFunc(slices.Clone(s), other.Has) }

// Within returns the members of s that are also in other.
func (s Set) Within(other Set) Set { return s.Without(s.Without(other)) }

// Mask returns s as the bit mask that system calls take.
func (s Set) Mask() []uint64 {
	mask := make([]uint64, idLimit/64)
	for _, id := range s {
		mask[id/64] |= 1 << (id % 64)
	}
	return mask
}

func firstNonEmpty(sets ...Set) Set {
	for _, s := range sets {
		if len(s) > 0 {
			return s
		}
	}
	return nil
}

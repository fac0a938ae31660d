package meta

import "slices"

// The lists of an Image are in the order of their keys and shared with the images before: a change makes another list.

// with returns list with entry in the place of the one that has its key, or between its neighbours.
func with[E, K any](list []E, key K, compare func(E, K) int, entry E) []E {
	next := slices.Clone(list)
	at, there := slices.BinarySearchFunc(list, key, compare)
	if !there {
		return slices.Insert(next, at, entry)
	}
	next[at] = entry
	return next
}

// withAll sorts entries in place and returns list with all of them inserted. It searches list once for each entry, and
// copies the rest without comparing.
func withAll[E any](list, entries []E, compare func(E, E) int) []E {
	slices.SortFunc(entries, compare)
	next := make([]E, 0, len(list)+len(entries))
	for _, entry := range entries {
		at, _ := slices.BinarySearchFunc(list, entry, compare)
		next, list = append(append(next, list[:at]...), entry), list[at:]
	}
	return append(next, list...)
}

// without returns list without the entry of that key, if there is one.
func without[E, K any](list []E, key K, compare func(E, K) int) []E {
	at, there := slices.BinarySearchFunc(list, key, compare)
	if !there {
		return list
	}
	return slices.Delete(slices.Clone(list), at, at+1)
}

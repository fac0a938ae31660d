package share

import "slices"

// parkedKeys has the ascending offsets of the parked jobs of each key.
type parkedKeys struct {
	// delayed have a due time, and followers do not. A key usually has one delayed job, which comes and goes while its
	// followers stay.
	delayed, followers map[uint64][]int64
	// unled has the keys whose first parked job is a follower. The job that it follows is among the runs, or finished.
	unled map[uint64]struct{}
}

func (k *parkedKeys) listOf(r *run) map[uint64][]int64 {
	if k.unled == nil {
		k.delayed, k.followers, k.unled = map[uint64][]int64{}, map[uint64][]int64{}, map[uint64]struct{}{}
	}
	if r.untilMillis == 0 {
		return k.followers
	}
	return k.delayed
}

func (k *parkedKeys) add(r *run) {
	if r.key == 0 {
		return
	}
	lists := k.listOf(r)
	at, _ := slices.BinarySearch(lists[r.key], r.first)
	lists[r.key] = slices.Insert(lists[r.key], at, r.first)
	k.findLeader(r.key)
}

func (k *parkedKeys) remove(r *run) {
	if r.key == 0 {
		return
	}
	lists := k.listOf(r)
	offsets := lists[r.key]
	switch at, _ := slices.BinarySearch(offsets, r.first); {
	case len(offsets) == 1:
		delete(lists, r.key)
	case at == 0:
		lists[r.key] = offsets[1:]
	default:
		lists[r.key] = slices.Delete(offsets, at, at+1)
	}
	k.findLeader(r.key)
}

func (k *parkedKeys) findLeader(key uint64) {
	if followers := k.followers[key]; len(followers) > 0 && !startsBefore(k.delayed[key], followers[0]) {
		k.unled[key] = struct{}{}
	} else {
		delete(k.unled, key)
	}
}

// precede reports whether a job of the key is parked below offset.
func (k *parkedKeys) precede(key uint64, offset int64) bool {
	return startsBefore(k.delayed[key], offset) || startsBefore(k.followers[key], offset)
}

func startsBefore(offsets []int64, offset int64) bool { return len(offsets) > 0 && offsets[0] < offset }

// firstFollowers returns, in ascending order, the followers that no job precedes. active has the keys of the runs that
// are no followers themselves.
func (k *parkedKeys) firstFollowers(active map[uint64]struct{}) (offsets []int64) {
	for key := range k.unled { // any order gives the same result, which is sorted
		if _, led := active[key]; !led {
			offsets = append(offsets, k.followers[key][0])
		}
	}
	slices.Sort(offsets)
	return offsets
}

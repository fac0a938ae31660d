package engine

import (
	"slices"
	"sort"
	"time"
)

// removalQueue holds the pending removals, each list in the order in which they are due.
type removalQueue struct{ files, directories []removal }

func (q *removalQueue) empty() bool { return len(q.files)+len(q.directories) == 0 }

func (q *removalQueue) add(r removal) {
	list := &q.files
	if r.whole {
		list = &q.directories
	}
	at := sort.Search(len(*list), func(i int) bool { return (*list)[i].after > r.after })
	*list = slices.Insert(*list, at, r)
}

// take removes and returns a removal that is due, or else returns a positive wait. When space is tight, all
// are due at once. REQUIRES: the queue is not empty.
func (q *removalQueue) take(now time.Duration, tight func() bool) (r removal, wait time.Duration) {
	list := &q.files
	if len(q.files) == 0 || len(q.directories) > 0 && q.directories[0].after < q.files[0].after {
		list = &q.directories
	}
	if r = (*list)[0]; r.after > now && !tight() {
		return removal{}, r.after - now
	}
	(*list)[0], *list = removal{}, (*list)[1:]
	return r, 0
}

package lagwatch

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/group/lag"
)

const (
	// outOfRangeMax bounds the fetches that are remembered; the oldest makes room.
	outOfRangeMax = 256
	// outOfRangeAge is how long a consumer has to commit where it went on.
	outOfRangeAge = time.Hour
)

// OutOfRangeFetches are the offsets at which consumers found that retention had deleted what they asked for, and where reading went on
// since. Fetches write it down, Watch holds it against what groups commit next: a fetch does not say of which group it is.
type OutOfRangeFetches struct {
	// noteBelow has, for each log with an entry, the offset below which a read changes one. Other reads take no lock.
	noteBelow atomic.Pointer[map[engine.LogID]int64]

	mu  sync.Mutex // guards what follows
	all []logFetch // the oldest first
}

type logFetch struct {
	log engine.LogID
	at  time.Time
	lag.OutOfRangeFetch
}

// record notes that somebody asked for a deleted offset, while start was the first of the log. Several groups may have stood there: what
// was read since the first of them asked stays so.
func (f *OutOfRangeFetches) record(now time.Time, log engine.LogID, offset, start int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fetch := logFetch{log, now, lag.OutOfRangeFetch{Offset: offset, Start: start, Resumed: lag.None}}
	if at := slices.IndexFunc(f.all, func(old logFetch) bool { return old.log == log && old.Offset == offset }); at >= 0 {
		fetch.Resumed = f.all[at].Resumed
		f.all = slices.Delete(f.all, at, at+1)
	}
	if len(f.all) == outOfRangeMax {
		f.all = slices.Delete(f.all, 0, 1)
	}
	f.all = append(f.all, fetch)
	// A fetch may report thousands of them on a shard's thread. An entry that is too high only costs one read the lock.
	if below := f.noteBelow.Load(); below == nil || (*below)[log] != math.MaxInt64 && fetch.Resumed == lag.None {
		f.publishLocked()
	}
}

// Read notes that somebody reads from an offset.
func (f *OutOfRangeFetches) Read(log engine.LogID, offset int64) {
	if below := f.noteBelow.Load(); below == nil || offset >= (*below)[log] {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.all {
		if fetch := &f.all[i]; fetch.log == log && (fetch.Resumed == lag.None || offset < fetch.Resumed) {
			fetch.Resumed = offset
		}
	}
	f.publishLocked()
}

func (f *OutOfRangeFetches) publishLocked() {
	if len(f.all) == 0 {
		f.noteBelow.Store(nil)
		return
	}
	below := make(map[engine.LogID]int64, len(f.all))
	for _, fetch := range f.all {
		if fetch.Resumed == lag.None {
			fetch.Resumed = math.MaxInt64
		}
		below[fetch.log] = max(below[fetch.log], fetch.Resumed)
	}
	f.noteBelow.Store(&below)
}

// Empty reports whether no entry is remembered. It takes no lock.
func (f *OutOfRangeFetches) Empty() bool { return f.noteBelow.Load() == nil }

// of returns the fetches of a log.
func (f *OutOfRangeFetches) of(log engine.LogID) (found []lag.OutOfRangeFetch) {
	if f.Empty() {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.all {
		if f.all[i].log == log {
			found = append(found, f.all[i].OutOfRangeFetch)
		}
	}
	return found
}

// expire forgets those that are too old, so that fetches need not look for them.
func (f *OutOfRangeFetches) expire(now time.Time) {
	if f.Empty() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = slices.DeleteFunc(f.all, func(old logFetch) bool { return now.Sub(old.at) > outOfRangeAge })
	f.publishLocked()
}

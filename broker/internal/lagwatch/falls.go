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
	// fallsMax bounds the falls that are remembered; the oldest makes room.
	fallsMax = 256
	// fallAge is how long a consumer has to commit where it went on.
	fallAge = time.Hour
)

// Falls are the offsets at which consumers found that retention had deleted what they asked for, and where reading went on
// since. Fetches write it down, Watch holds it against what groups commit next: a fetch does not say of which group it is.
type Falls struct {
	// noteBelow has, for each log with a fall, the offset below which a read changes one. Other reads take no lock.
	noteBelow atomic.Pointer[map[engine.LogID]int64]

	mu  sync.Mutex // guards what follows
	all []logFall  // the oldest first
}

type logFall struct {
	log engine.LogID
	at  time.Time
	lag.Fall
}

// fell notes that somebody asked for a deleted offset, while start was the first of the log. Several groups may have stood there: what
// was read since the first of them fell stays so.
func (f *Falls) fell(now time.Time, log engine.LogID, offset, start int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fall := logFall{log, now, lag.Fall{Offset: offset, Start: start, Resumed: lag.None}}
	if at := slices.IndexFunc(f.all, func(old logFall) bool { return old.log == log && old.Offset == offset }); at >= 0 {
		fall.Resumed = f.all[at].Resumed
		f.all = slices.Delete(f.all, at, at+1)
	}
	if len(f.all) == fallsMax {
		f.all = slices.Delete(f.all, 0, 1)
	}
	f.all = append(f.all, fall)
	// A fetch may report thousands of falls on a shard's thread. An entry that is too high only costs one read the lock.
	if below := f.noteBelow.Load(); below == nil || (*below)[log] != math.MaxInt64 && fall.Resumed == lag.None {
		f.publishLocked()
	}
}

// Read notes that somebody reads from an offset.
func (f *Falls) Read(log engine.LogID, offset int64) {
	if below := f.noteBelow.Load(); below == nil || offset >= (*below)[log] {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.all {
		if fall := &f.all[i]; fall.log == log && (fall.Resumed == lag.None || offset < fall.Resumed) {
			fall.Resumed = offset
		}
	}
	f.publishLocked()
}

func (f *Falls) publishLocked() {
	if len(f.all) == 0 {
		f.noteBelow.Store(nil)
		return
	}
	below := make(map[engine.LogID]int64, len(f.all))
	for _, fall := range f.all {
		if fall.Resumed == lag.None {
			fall.Resumed = math.MaxInt64
		}
		below[fall.log] = max(below[fall.log], fall.Resumed)
	}
	f.noteBelow.Store(&below)
}

// Empty reports whether no fall is remembered. It takes no lock.
func (f *Falls) Empty() bool { return f.noteBelow.Load() == nil }

// of returns the falls of a log.
func (f *Falls) of(log engine.LogID) (found []lag.Fall) {
	if f.Empty() {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.all {
		if f.all[i].log == log {
			found = append(found, f.all[i].Fall)
		}
	}
	return found
}

// expire forgets those that are too old, so that fetches need not look for them.
func (f *Falls) expire(now time.Time) {
	if f.Empty() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = slices.DeleteFunc(f.all, func(old logFall) bool { return now.Sub(old.at) > fallAge })
	f.publishLocked()
}

package broker

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/engine"
)

// fetchStallPoll is how often a fetch that the engine has not answered looks at its disks.
const fetchStallPoll = time.Second

var errFetchStalled = fmt.Errorf("%w: %w", ErrLogOffline, errDiskStalled)

// stallWatch answers a fetch whose read waits for a stalled disk. A hung device may block the thread of a shard, which then
// neither ends nor cancels the read, and the consumer would get nothing from the other disks either.
type stallWatch struct {
	mu      sync.Mutex
	timer   *time.Timer
	ticking bool // the timer is set. It outlasts a read, so that a pooled Fetch sets it once a second at most
	reading bool
	// abandoned says that the fetch was answered without its read. The engine keeps that, so the Fetch is never reused.
	abandoned bool
}

// stalledDisks returns no disks, and false, if the broker has only one.
func (b *Broker) stalledDisks() (disks engine.DiskSet, watched bool) {
	if b.node.RealEngine != nil {
		return b.node.RealEngine.StalledDisks()
	}
	return 0, false
}

// watchRead must precede the start of the read.
func (f *Fetch) watchRead() {
	w := &f.stall
	w.mu.Lock()
	defer w.mu.Unlock()
	f.read.Done, w.reading = f.answeredWatched, true
	if w.timer == nil {
		w.timer = time.AfterFunc(fetchStallPoll, f.checkStall)
	} else if !w.ticking {
		w.timer.Reset(fetchStallPoll)
	}
	w.ticking = true
}

func (f *Fetch) watchedReadDone(read *engine.Read) {
	w := &f.stall
	w.mu.Lock()
	abandoned := w.abandoned
	w.reading = false
	w.mu.Unlock()
	if abandoned {
		read.Release()
	} else if remote := f.remote.Load(); remote != nil {
		close(remote.localDone)
	} else {
		f.readDone(read)
	}
}

// checkStall gives up a read that has a part on a stalled disk. The other parts are answered without records.
func (f *Fetch) checkStall() {
	stalled := f.stall.abandonIf(func() engine.DiskSet {
		disks, _ := f.broker.stalledDisks()
		if slices.ContainsFunc(f.readOf, func(at int) bool { return at >= 0 && disks.Has(f.read.Parts[at].Log.Disk()) }) {
			return disks
		}
		return 0
	})
	if stalled == 0 {
		return
	}
	for at, i := range f.partOf {
		part, log := &f.Parts[i], f.read.Parts[at].Log
		if stalled.Has(log.Disk()) {
			part.Err = errFetchStalled
		} else {
			ends := log.Frontiers()
			part.HighWatermark, part.LastStable, part.Start = ends.HighWatermark, ends.Stable, f.broker.tiers.PossibleLogStart(part.Topic, part.Partition, ends.Start)
		}
		part.countFetch()
	}
	f.partOf = nil // Return must not touch the read
	if remote := f.remote.Load(); remote != nil {
		close(remote.localDone)
	} else {
		f.Done(f)
	}
}

// abandonIf calls stalled if a read is under way, and abandons the read unless the result is empty.
func (w *stallWatch) abandonIf(stalled func() engine.DiskSet) (disks engine.DiskSet) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ticking = w.reading; !w.reading {
		return 0
	}
	if disks = stalled(); disks == 0 {
		w.timer.Reset(fetchStallPoll)
	} else {
		w.abandoned = true
	}
	return disks
}

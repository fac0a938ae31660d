package engine

import (
	"slices"
	"time"
)

// watchdogSlack lets a shard that still runs notice its own stall first.
const watchdogSlack = 2 * eraLength

// DiskSet has a bit for the index of each of its disks.
type DiskSet uint64

// Has reports whether the disk with that index is in the set.
func (s DiskSet) Has(index int) bool { return s>>index&1 != 0 }

// StalledDisks returns the disks that were stalled within the last second while another one responded. Calls that concern
// them may never return. watched is false if the set is always empty. It costs one atomic load.
func (e *Engine) StalledDisks() (disks DiskSet, watched bool) {
	return DiskSet(e.stalled.Load()), e.several() && e.options.DiskTimeout > 0
}

// watchStalls handles a stall whose shard cannot do so: a frozen file system may block the thread in a system call.
// It counts ticks, so a paused process adds none.
func (e *Engine) watchStalls() {
	ticker, stalled := time.NewTicker(eraLength), make([]time.Duration, len(e.volumes))
	defer ticker.Stop()
	var shedding DiskSet
	for {
		var shed <-chan time.Time
		if slices.Max(stalled) > 0 {
			shed = time.After(shedInterval)
		}
		select {
		case <-e.done:
			return
		case <-ticker.C:
			shedding = e.checkStalls(stalled)
		case <-shed:
			e.shedBlocked(shedding)
		}
	}
}

// checkStalls adds a tick to the time for which each disk has stalled. It returns the disks that must reject appends.
func (e *Engine) checkStalls(stalled []time.Duration) (shedding DiskSet) {
	now, set := e.options.Monotonic(), uint64(0)
	for i, v := range e.volumes {
		if v.unresponsive(now) < SlowAfter {
			stalled[i] = 0
			continue
		}
		stalled[i] = max(stalled[i]+eraLength, SlowAfter)
		if stalled[i] > SlowAfter { // the first tick may follow a pause of the process
			v.ifBlocked(now, func(s *shard) { s.device.reportStall(now) })
		}
		if !e.otherResponds(v, now) {
			continue
		}
		if stalled[i] >= e.options.DiskTimeout/4 || v.err() != nil {
			shedding |= 1 << i
		}
		if set |= 1 << i; stalled[i] >= e.options.DiskTimeout+watchdogSlack {
			e.failVolume(v, errNoResponse(stalled[i]))
		}
	}
	e.publishStalled(set)
	return shedding
}

// publishStalled sets StalledDisks. A change wakes the reads that wait for memory; see coldWorker.borrow.
func (e *Engine) publishStalled(set uint64) {
	if e.stalled.Swap(set) != set {
		for _, s := range e.shards {
			s.inbox.send(message{})
		}
	}
}

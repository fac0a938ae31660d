package readcache

import "time"

// A copy saves a disk read that may never happen, and new pages make it several times as expensive. So the copier uses
// only CPU time that would be idle, and a broker that is limited by its CPUs runs as if it had no cache. Loaded bytes
// need less of it and have an allowance besides, because somebody has shown interest in them.

const (
	// admissionWindow is how often the decision is made. The kernel reports idle time in steps of 10 ms.
	admissionWindow = 200 * time.Millisecond
	// burstWindow replaces it after a pause in the offers, whose idle time says nothing about the load that follows.
	burstWindow = 50 * time.Millisecond

	// Seconds of CPU time for each byte, in a virtual machine: with new pages, and with reused ones.
	growthCost = 1e-9
	reuseCost  = 0.25e-9

	allowanceMax       = 512 << 20
	allowancePerSecond = 32 << 20
)

// idleCoresMin must stay idle while the copier runs.
var idleCoresMin = [sources]float64{Appended: 0.4, Loaded: 0.1}

// window is what happened since the last decision.
type window struct {
	length       time.Duration
	idle         time.Duration // CPU time that the process could have used besides
	copying      time.Duration
	offeredBytes int64
	grows        bool
}

// admission decides which offers are copied.
type admission struct {
	open      [sources]bool
	allowance int64
	period    time.Duration // until the next decision
}

func newAdmission() admission {
	return admission{open: [sources]bool{true, true}, allowance: allowanceMax, period: burstWindow}
}

func (a *admission) update(w window) {
	cost := reuseCost
	if w.grows {
		cost = growthCost
	}
	seconds := w.length.Seconds()
	wantedCores := min(float64(w.offeredBytes)*cost/seconds, 1)
	moreCores := max(wantedCores-w.copying.Seconds()/seconds, 0)
	for source, least := range idleCoresMin {
		a.open[source] = w.idle.Seconds()/seconds >= moreCores+least
	}
	a.allowance = min(a.allowance+int64(seconds*allowancePerSecond), allowanceMax)
	a.period = admissionWindow
	if w.length > 2*admissionWindow {
		a.period = burstWindow
	}
}

// revoked reports whether offers that were admitted, and are still queued, should be dropped.
func (a *admission) revoked(source Source) bool { return source == Appended && !a.open[source] }

func (a *admission) admit(source Source, bytes int64) bool {
	if a.open[source] {
		return true
	}
	if source != Loaded || a.allowance < bytes {
		return false
	}
	a.allowance -= bytes
	return true
}

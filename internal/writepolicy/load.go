package writepolicy

import "time"

// Each shard judges for itself. The evidence is that at least queueBytes wait for waitMin on average. Groups end when
// the load stays below half of these thresholds. A small group waits as long as bytes have recently waited for the
// device, or until the clients stop sending. While logs write in groups, periodic saves of indexes and leader epochs are
// spread out.

const (
	// window is the period over which the device is judged.
	window = 200 * time.Millisecond
	// waitMin is the mean wait for the device from which it may be saturated.
	waitMin = 8 * time.Millisecond
	// stallMin is how long a busy device completes nothing before that counts as a stall.
	stallMin = 20 * time.Millisecond
	// Groups begin after enterWindows of evidence in a row, and end after leaveWindows without any.
	enterWindows = 3
	leaveWindows = 10
	// A trial of groups lasts trialWindows, and must raise throughput by trialGain.
	trialWindows = 5
	trialGain    = 1.15
	trialValid   = 5 * time.Minute // in case the gain was noise
	// The pause after a failed trial doubles between these bounds.
	pauseMin = time.Minute
	pauseMax = time.Hour

	// holdMax bounds how long an idle device waits for a group to grow.
	holdMax = 50 * time.Millisecond
	// BlockedMax bounds how long a group waits for the one before it.
	BlockedMax = 500 * time.Millisecond
)

// Load judges from a shard's writes whether its device is saturated. The zero value says that it is not.
//
// A standing queue is not enough: groups leave the device idle between them, which only pays if it is limited by a
// quota or by operations. So Load also needs one of two signs. A quota that is granted in slices shows as regular stalls.
// Many small writes may or may not be the limit, so groups are then tried, and kept if throughput rises.
type Load struct {
	state    state
	since    time.Duration // start of the window
	now      sample
	silent   time.Duration // busy time since the last completion
	wait     time.Duration // smoothed mean wait of a byte for the device
	lastPeak int64

	streak     int     // windows in a row that suggest another state
	stalls     int     // those of them with stalls
	rates      float64 // sum of their throughputs
	best       float64 // and the highest
	baseline   float64 // throughput before the trial
	pause      time.Duration
	pausedTill time.Duration
	provenTill time.Duration
}

type state uint8

const (
	spare   state = iota // the device has room, or groups do not help
	stalled              // it stalls
	trial                // groups are being tried
	limited              // they have helped
)

// sample is the measurements of one window.
type sample struct {
	appended, peak      int64
	waited              float64 // bytes times nanoseconds
	stalled             time.Duration
	written, operations int64
}

// Saturated reports whether logs write in groups.
func (l *Load) Saturated() bool { return l.state != spare }

// Appended counts the bytes of a batch.
func (l *Load) Appended(bytes int64) { l.now.appended += bytes }

// Completed counts a finished write or fsync.
func (l *Load) Completed(bytes, operations int64) {
	l.now.written += bytes
	l.now.operations += operations
	l.silent = 0
}

// Waited notes that queued bytes have waited while the device was busy for so long, and ends the window if it is over.
func (l *Load) Waited(now time.Duration, queued int64, busy time.Duration) {
	l.now.waited += float64(queued) * float64(busy)
	l.now.peak = max(l.now.peak, queued)
	if l.silent += busy; l.silent >= stallMin {
		l.now.stalled += min(busy, l.silent-stallMin)
	}
	if now-l.since >= window {
		l.endWindow(now)
	}
}

func (l *Load) endWindow(now time.Duration) {
	s, length := l.now, now-l.since
	l.now, l.since, l.lastPeak = sample{}, now, s.peak
	wait := time.Duration(min(s.waited/float64(max(s.appended, 1)), float64(length)))
	queue := s.waited / float64(length)
	l.wait += (wait - l.wait) / 4
	rate := float64(s.appended) / length.Seconds()
	l.rates, l.best = l.rates+rate, max(l.best, rate)
	l.streak++
	switch l.state {
	case spare:
		stalls := s.stalled >= length/8
		smallWrites := s.operations*OperationBytes > max(s.written*3/4, s.appended) && now >= l.pausedTill
		if stalls {
			l.stalls++
		}
		switch {
		case wait < waitMin || queue < queueBytes || !stalls && !smallWrites:
			l.enter(spare)
		case l.stalls == enterWindows:
			l.enter(stalled)
		case l.streak == enterWindows:
			l.baseline = l.best // the mean would include the hiccup that may have caused the queue
			l.enter(trial)
		}
	case trial:
		if l.streak < trialWindows {
			return
		}
		if l.rates/trialWindows > l.baseline*trialGain {
			l.pause, l.provenTill = 0, now+trialValid
			l.enter(limited)
			return
		}
		l.pause = min(max(2*l.pause, pauseMin), pauseMax)
		l.pausedTill = now + l.pause
		l.enter(spare)
	default:
		proven := l.state == limited && now < l.provenTill
		if wait >= waitMin/2 && queue >= queueBytes/2 && (proven || s.stalled >= length/16) {
			l.enter(l.state)
		} else if l.streak += int(length/window) - 1; l.streak >= leaveWindows { // an idle shard has long windows
			l.enter(spare)
		}
	}
}

func (l *Load) enter(s state) { l.state, l.streak, l.stalls, l.rates, l.best = s, 0, 0, 0, 0 }

// Group is the logs that wait to be written together.
type Group struct {
	Logs       int
	Bytes      int64
	Since      time.Duration // when the first one began to wait
	AppendedAt time.Duration // of the last batch
	Blocked    bool          // earlier writes are in flight
	IdleAt     time.Duration // when they ended
}

// StartAt returns when to write a group. Larger groups cost less per byte, so a small one waits for about as long as
// bytes have been waiting for the device. That wait shrinks by itself as the device recovers.
func (l *Load) StartAt(g Group) time.Duration {
	const largeBytes = 10 * OperationBytes // of each log
	latest := g.Since + BlockedMax
	switch {
	case !l.Saturated():
		return 0
	case g.Blocked:
		return latest
	case g.Bytes >= int64(g.Logs)*largeBytes:
		return 0
	}
	hold := min(l.wait, holdMax)
	at := min(max(g.IdleAt, g.Since)+hold, latest)
	if clientsWait := g.Bytes >= max(l.lastPeak, l.now.peak)*7/8; clientsWait { // they have sent nearly all that they ever do
		return min(at, g.AppendedAt+hold/8)
	}
	return at
}

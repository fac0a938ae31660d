package engine

import (
	"sync"
	"time"

	"ringlog/internal/base/stages"
)

// A shard's load is the CPU time that its thread spends on appends and reads. It leaves out event loops, which return to
// their own threads when the process is busy, and background jobs, which take whatever time is left. Where the thread's
// CPU time is not known, the time between its waits for the disk stands in for it.

// loadReportInterval is how often a shard that is awake publishes its load.
const loadReportInterval = 100 * time.Millisecond

// loadMeter measures a shard's load, if a balancer needs it.
type loadMeter struct {
	enabled    bool
	ownThread  bool // the CPU time of the calling thread is the shard's
	wokeAt     time.Duration
	awake      time.Duration // total
	excluded   time.Duration // total
	reportedAt time.Duration

	mu struct {
		sync.Mutex
		report loadReport
	}
}

// loadReport is a shard's total load up to a time.
type loadReport struct{ at, busy time.Duration }

// sleep and wake enclose a wait for the disk.
func (m *loadMeter) sleep(s *shard) {
	if !m.enabled {
		return
	}
	now := s.options.Monotonic()
	m.awake += now - m.wokeAt
	if now-m.reportedAt < loadReportInterval {
		return
	}
	busy := m.awake
	if m.ownThread {
		if usage, known := stages.CurrentUsage(); known {
			busy = usage.CPU
		}
	}
	m.reportedAt = now
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.report = loadReport{at: now, busy: busy - m.excluded}
}

func (m *loadMeter) wake(now time.Duration) { m.wokeAt = now }

// exclude leaves the time from began until now out of the load.
func (m *loadMeter) exclude(s *shard, began time.Duration) {
	if m.enabled {
		m.excluded += s.options.Monotonic() - began
	}
}

// since returns the load after an earlier report, as a part of one core, and replaces that report. Any goroutine may call it.
func (m *loadMeter) since(earlier *loadReport) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	busy, elapsed := m.mu.report.busy-earlier.busy, m.mu.report.at-earlier.at
	*earlier = m.mu.report
	if elapsed <= 0 {
		return 0
	}
	return max(float64(busy)/float64(elapsed), 0)
}

// A log's work estimates its part of the load, in bytes appended. A batch or a read also has a fixed cost, and a read does
// not copy its bytes.
const (
	requestWork   = 4096
	readWorkShare = 4
	workHalfLife  = time.Second
)

// logWork is a sum of work that halves in each workHalfLife.
type logWork struct {
	sum   int64
	epoch time.Duration
}

func (w *logWork) add(now time.Duration, bytes int64) { w.sum = w.at(now) + requestWork + bytes }

func (w *logWork) at(now time.Duration) int64 {
	if epoch := now / workHalfLife; epoch > w.epoch {
		w.sum >>= epoch - w.epoch
		w.epoch = epoch
	}
	return w.sum
}

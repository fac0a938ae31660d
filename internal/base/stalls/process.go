package stalls

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"ringlog/internal/base/stages"
)

// collector follows Go's garbage collector.
type collector struct {
	samples        []metrics.Sample
	stats          debug.GCStats
	cycles         uint64
	cpuSeconds     float64
	pauses, phases stages.Timeline
}

// update adds the cycles that have ended since its last call. The runtime gives the end of each, the sum of its two
// pauses, and the CPU time of all together. Spread over all processors, that is the least length of the concurrent phase.
func (c *collector) update(now time.Duration, wall time.Time) {
	if c.samples == nil {
		c.samples = []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/cpu/classes/gc/total:cpu-seconds"}}
	}
	metrics.Read(c.samples)
	cycles, cpuSeconds := c.samples[0].Value.Uint64(), c.samples[1].Value.Float64()
	if cycles == c.cycles {
		return
	}
	debug.ReadGCStats(&c.stats)
	each := time.Duration((cpuSeconds - c.cpuSeconds) / float64(cycles-c.cycles) / float64(runtime.GOMAXPROCS(0)) * float64(time.Second))
	for i := int(min(uint64(c.stats.NumGC)-c.cycles, uint64(len(c.stats.Pause)))) - 1; i >= 0; i-- {
		if end := now - wall.Sub(c.stats.PauseEnd[i]); end <= stages.Now() { // or the clock was set back
			c.pauses.Add(stages.Span{From: end - c.stats.Pause[i], To: end, Cause: stages.GC})
			c.phases.Add(stages.Span{From: end - each, To: end, Cause: stages.GC})
		}
	}
	c.cycles, c.cpuSeconds = uint64(c.stats.NumGC), cpuSeconds
}

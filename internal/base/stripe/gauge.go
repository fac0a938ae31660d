package stripe

import (
	"math/rand/v2"
	"sync/atomic"
)

// Gauge is a sum that is often compared with a limit. It can exceed the limit only if a stripe exceeds its share, so the
// stripes are rarely read.
type Gauge struct {
	limit   int64
	crowded atomic.Int64 // stripes above their share
	parts   Of[atomic.Int64]
}

// NewGauge returns a Gauge at zero.
func NewGauge(limit int64) *Gauge { return &Gauge{limit: limit} }

// Load returns the sum.
func (g *Gauge) Load() int64 { return sum(&g.parts) }

// Exceeded reports whether the sum is above the limit.
func (g *Gauge) Exceeded() bool { return g.crowded.Load() > 0 && g.Load() > g.limit }

// Part is one user's stripe of a Gauge. It is fixed, so that an amount is subtracted where it was added.
type Part struct {
	*Gauge
	value *atomic.Int64
}

// NewPart picks a stripe.
func (g *Gauge) NewPart() Part { return Part{g, g.parts.At(rand.N(Count))} }

// Add adds n, which may be negative.
func (p Part) Add(n int64) {
	share := p.limit / Count
	for {
		// crowded rises before the stripe and falls after it, so Exceeded misses nothing.
		before := p.value.Load()
		rises, falls := before <= share && before+n > share, before > share && before+n <= share
		if rises {
			p.crowded.Add(1)
		}
		added := p.value.CompareAndSwap(before, before+n)
		if added && falls || !added && rises {
			p.crowded.Add(-1)
		}
		if added {
			return
		}
	}
}

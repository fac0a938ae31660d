package resources

import (
	"math"
	"time"
)

// SpareMeter measures how much more CPU time the process could have used. The zero value is ready to use.
type SpareMeter struct {
	last Reading
}

// Cores returns the spare time since the previous call, in cores. It is 0 at first, and infinite where it is not reported.
func (m *SpareMeter) Cores() float64 {
	now := Reading{Seconds: time.Since(started).Seconds()}
	now.CPU, _ = root("").cpu()
	return m.advance(now)
}

func (m *SpareMeter) advance(now Reading) float64 {
	cpu, seconds := now.cpuSince(m.last), now.Seconds-m.last.Seconds
	m.last = now
	if len(now.CPU.Allowed) == 0 {
		return math.Inf(1)
	}
	return max(min(cpu.IdleSeconds/seconds, cpu.Cores()-cpu.Seconds/seconds), 0)
}

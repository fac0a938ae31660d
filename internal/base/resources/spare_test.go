package resources

import (
	"math"
	"testing"

	"ringlog/internal/base/affinity"
)

func TestSpareCores(t *testing.T) {
	four := affinity.Set{0, 1, 2, 3}
	for name, c := range map[string]struct {
		cpu  CPU
		want float64
	}{
		"idle CPUs":               {CPU{Allowed: four, Seconds: 2, IdleSeconds: 6}, 3},
		"other processes":         {CPU{Allowed: four, Seconds: 2, IdleSeconds: 0.5}, 0.25},
		"a quota":                 {CPU{Allowed: four, Seconds: 2, IdleSeconds: 6, QuotaCores: 1.25}, 0.25},
		"a system without counts": {CPU{}, math.Inf(1)},
	} {
		m := SpareMeter{last: Reading{Seconds: 1, CPU: CPU{Allowed: c.cpu.Allowed, QuotaCores: c.cpu.QuotaCores}}}
		if got := m.advance(Reading{Seconds: 3, CPU: c.cpu}); got != c.want {
			t.Errorf("%s: %v spare cores, want %v", name, got, c.want)
		}
	}
}

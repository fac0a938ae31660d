package server

import "testing"

func TestDefaultLoopsFitTheCPUListAndTheDescriptors(t *testing.T) {
	for _, c := range []struct {
		cpus        int
		descriptors uint64
		want        int
	}{{0, 0, 32}, {0, 1 << 20, 32}, {20, 0, 12}, {4, 0, 1}, {0, 2048, 16}, {0, 256, 8}} {
		if got := limitLoops(32, 8, c.cpus, c.descriptors); got != c.want {
			t.Errorf("%+v: %d loops", c, got)
		}
	}
}

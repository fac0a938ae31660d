package loop

import (
	"testing"
	"time"
)

func TestHostingDecisions(t *testing.T) {
	var h hosting
	for _, step := range []struct {
		name                 string
		windows, own, hosted int
		cores                float64
		took                 time.Duration
		wanted, parked       bool
	}{
		{"idle", 1, 1, 0, 0, 0, false, false},
		{"host has not started", 3, 100, 0, 0.5, 0, true, false},
		{"host has started", 1, 50, 50, 0.5, 0, true, true},
		{"short burst", 1, 0, 100, 1.2, 0, true, true},
		{"between the limits, rising", 9, 0, 100, 0.9, 0, true, true},
		{"host is saturated", 2, 0, 100, 1, 0, false, false},
		{"between the limits, falling", 9, 100, 0, 0.9, 0, false, false},
		{"load fits again", 2, 50, 50, 0.5, 0, true, true},
		{"host has stopped", 1, 0, 0, 0, 0, false, false},
		{"stalled iteration", 1, 100, 1, 0.5, hostingStall, false, false},
		{"during the pause", 48, 100, 0, 0.5, 0, false, false},
		{"after the pause", 1, 100, 0, 0.5, 0, true, false},
	} {
		for range step.windows {
			h.own = step.own
			for range step.hosted {
				h.noteHosted(step.took)
			}
			h.endWindow(hostingWindow, time.Duration(step.cores*float64(hostingWindow)))
		}
		if h.allowed() != step.wanted || h.parked != step.parked {
			t.Fatalf("%s: %+v", step.name, h)
		}
	}
}

func TestOneCoreStaysHostedWhenSaturated(t *testing.T) {
	h := hosting{oneCore: true}
	for range 10 {
		h.hosted = 100
		if h.endWindow(hostingWindow, hostingWindow); !h.parked {
			t.Fatalf("the loop has left its host: %+v", h)
		}
	}
}

func TestHostIsRefusedWithoutWaitingForAnIteration(t *testing.T) {
	var r runner
	r.watched.Store(true)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.iterateOnHost() || r.watched.Load() {
		t.Error("the watch continues")
	}
}

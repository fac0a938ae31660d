package stream

import (
	"testing"
	"time"
)

func TestBulkLoad(t *testing.T) {
	var load bulkLoad
	now := time.Hour
	for _, step := range []struct {
		name       string
		events     int
		took, idle time.Duration
		overloaded bool
	}{
		{"a third of the time", 10_000, time.Millisecond, 2 * time.Millisecond, false},
		{"a backlog after a pause", 200, time.Millisecond, 0, false},
		{"the steady load again", 1000, time.Millisecond, 2 * time.Millisecond, false},
		{"the process stops during an event", 1, time.Minute, 0, false},
		{"two thirds of the time", 1000, 2 * time.Millisecond, time.Millisecond, true},
		{"a long rest", 1, time.Millisecond, time.Minute, false},
	} {
		var overloaded bool
		for range step.events {
			began := now + step.idle
			now = began + step.took
			if overloaded = load.note(began, now); overloaded && !step.overloaded {
				t.Fatalf("%s: the loop counts as overloaded", step.name)
			}
		}
		if overloaded != step.overloaded {
			t.Fatalf("%s: the loop does not count as overloaded", step.name)
		}
	}
}

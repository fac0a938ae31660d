package client

import (
	"strconv"
	"testing"
	"time"
)

func TestWarningsAreLimited(t *testing.T) {
	var l logger
	start := time.Now()
	for i, step := range []struct {
		key   warningKey
		after time.Duration
		want  bool
	}{
		{warningKey{"a", "x"}, 0, true},
		{warningKey{"a", "x"}, warningInterval - 1, false},
		{warningKey{"a", "y"}, warningInterval - 1, true},
		{warningKey{"b", "x"}, warningInterval - 1, true},
		{warningKey{"a", "x"}, warningInterval, true},
	} {
		if got := l.admit(step.key, start.Add(step.after)); got != step.want {
			t.Errorf("step %d: admitted %v", i, got)
		}
	}
	admitted, later := 0, start.Add(3*warningInterval)
	for i := range 10 * warningSubjectsMax {
		if l.admit(warningKey{"a", strconv.Itoa(i)}, later) {
			admitted++
		}
	}
	if admitted != warningSubjectsMax+1 || !l.admit(warningKey{"b", "x"}, later) {
		t.Errorf("admitted %d subjects, or suppressed another message", admitted)
	}
}

func TestStallTimer(t *testing.T) {
	start := time.Now()
	for _, test := range []struct {
		every time.Duration
		want  int // the failure that is reported, counting from 0
	}{{time.Second, 10}, {time.Hour, 3}} {
		var timer stallTimer
		for i := range 2*test.want + 1 {
			got := timer.failed(start.Add(time.Duration(i)*test.every), 10*time.Second)
			if got != (i > 0 && i%test.want == 0) {
				t.Errorf("failures every %v: number %d reported: %v", test.every, i, got)
			}
		}
	}
}

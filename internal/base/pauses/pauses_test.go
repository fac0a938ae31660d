package pauses

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRunningLeavesOutPauses(t *testing.T) {
	var now time.Duration
	w := &Watcher{now: func() time.Duration { return now }}
	run := func(d time.Duration) {
		for end := now + d; now < end; w.tick() {
			now += tick
		}
	}
	expect := func(when string, age, want time.Duration) {
		t.Helper()
		if got := w.Running(age); got != want {
			t.Errorf("%s: the process has run for %v of %v, want %v", when, got, age, want)
		}
	}
	run(time.Minute)
	expect("without a pause", 40*time.Second, 40*time.Second)
	now += time.Hour
	expect("before the first tick after a pause", time.Hour+7*time.Second, 7*time.Second)
	w.tick()
	expect("after that tick", time.Hour+7*time.Second, 7*time.Second)
	run(10 * time.Second)
	expect("after the pause", 8*time.Second, 8*time.Second)
	now += time.Minute
	w.tick()
	expect("across two pauses", time.Hour+time.Minute+17*time.Second, 17*time.Second)
}

func TestAwaitEndsWithTheSignalOrTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for after, want := range map[time.Duration]bool{2400 * time.Millisecond: true, 2600 * time.Millisecond: false} {
			done := make(chan struct{})
			timer := time.AfterFunc(after, func() { close(done) })
			if got := Await(done, 2500*time.Millisecond); got != want {
				t.Errorf("with a signal after %v, Await returns %t", after, got)
			}
			timer.Stop()
		}
	})
}

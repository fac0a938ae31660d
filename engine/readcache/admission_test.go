package readcache

import (
	"testing"
	"time"
)

func TestCopiesUseOnlyIdleTime(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		window
		open bool
	}{
		"limited by the disk":            {window{idle: 700 * ms, copying: 250 * ms, offeredBytes: 250e6, grows: true}, true},
		"the copies use the last CPU":    {window{idle: 100 * ms, copying: 250 * ms, offeredBytes: 250e6, grows: true}, false},
		"slow copies leave no idle time": {window{idle: 200 * ms, copying: 1000 * ms, offeredBytes: 700e6, grows: true}, false},
		"too fast for the idle time":     {window{idle: 700 * ms, offeredBytes: 3000e6, grows: true}, false},
		"a core to spare":                {window{idle: 4000 * ms, offeredBytes: 3000e6, grows: true}, true},
		"reused pages take less of that": {window{idle: 700 * ms, offeredBytes: 1000e6}, true},
	} {
		a := newAdmission()
		c.length = time.Second
		a.update(c.window)
		if got := a.admit(Appended, 1); got != c.open {
			t.Errorf("%s: admitted is %v", name, got)
		}
	}
}

func TestLoadsNeedLessIdleTimeThanAppends(t *testing.T) {
	var a admission
	a.update(window{length: time.Second, idle: 200 * time.Millisecond})
	if a.admit(Appended, 1) || !a.admit(Loaded, 2*allowanceMax) {
		t.Errorf("open: %v", a.open)
	}
}

func TestLoadsHaveAnAllowanceOnABusyMachine(t *testing.T) {
	a := newAdmission()
	a.update(window{length: time.Hour})
	if !a.admit(Loaded, allowanceMax) || a.admit(Loaded, 1) {
		t.Error("the allowance is not its maximum")
	}
	a.update(window{length: time.Second})
	if !a.admit(Loaded, allowancePerSecond) || a.admit(Loaded, 1) {
		t.Error("the allowance does not return at its rate")
	}
}

func TestBurstAfterPauseIsJudgedEarly(t *testing.T) {
	a := newAdmission()
	a.update(window{length: time.Minute, idle: 2 * time.Minute, grows: true})
	if a.period != burstWindow || a.revoked(Appended) {
		t.Fatalf("after a pause: %+v", a)
	}
	a.update(window{length: burstWindow, copying: burstWindow, offeredBytes: 100 << 20, grows: true})
	if a.period != admissionWindow || !a.revoked(Appended) || a.revoked(Loaded) {
		t.Fatalf("after a burst without idle time: %+v", a)
	}
}

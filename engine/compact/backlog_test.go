package compact

import (
	"testing"
	"time"
)

// Each case lasts for 100 minutes. Its figures are in GiB per minute.
func TestBacklog(t *testing.T) {
	const gib = 1 << 30
	for name, test := range map[string]struct {
		appended, read int64
		passMinutes    int   // 0 for a pass that does not end
		compacted      int64 // by each pass
		restsAt        int   // the minute in which no log is backlogged
		want           bool
	}{
		"a long first pass":                {appended: 1, read: 3},
		"a slow first pass":                {appended: 2, read: 3, want: true},
		"passes that keep up":              {appended: 1, read: 3, passMinutes: 7, compacted: 8},
		"passes that are interrupted":      {appended: 1, read: 3, passMinutes: 7, want: true},
		"passes that map few keys":         {appended: 1, read: 3, passMinutes: 7, compacted: 1, want: true},
		"an overload that has just ended":  {appended: 2, read: 3, restsAt: 99},
		"no appends, as after some outage": {},
	} {
		var b Backlog
		var read int64
		var losing time.Duration
		for minute := 1; minute <= 100; minute++ {
			b.Appended(test.appended * gib)
			read += test.read * gib
			if test.passMinutes > 0 && minute%test.passMinutes == 0 {
				b.Compacted(test.compacted * gib)
				read = 0
			}
			losing = b.Losing(time.Duration(minute)*time.Minute, minute != test.restsAt, read)
		}
		if got := losing >= 5*time.Minute; got != test.want {
			t.Errorf("%s: losing ground for %v", name, losing)
		}
	}
}

func TestEarlierSurplusHidesNoOverload(t *testing.T) {
	var b Backlog
	b.Compacted(1 << 40)
	b.Appended(1 << 30)
	b.Losing(0, true, 0)
	b.Appended(1 << 30)
	if got := b.Losing(time.Hour, true, 0); got != time.Hour {
		t.Errorf("losing ground for %v", got)
	}
}

// In these cases the cleaner has a large deficit once, and then works it off for an hour.
func TestShrinkingDeficitIsNotReported(t *testing.T) {
	const gib = 1 << 30
	for name, readBefore := range map[string]int64{"a bulk load": 0, "one interrupted pass": 300 * gib} {
		var b Backlog
		b.Appended(100 * gib)
		b.Losing(0, true, readBefore)
		for minute := range int64(60) {
			b.Appended(gib)
			if losing := b.Losing(time.Duration(minute+1)*time.Minute, true, 3*gib*minute); losing >= 5*time.Minute {
				t.Errorf("%s: losing ground for %v", name, losing)
				break
			}
		}
	}
}

package kerberos

import (
	"errors"
	"os"
	"testing"
	"time"
)

// Each case prepares the files in earlier processes, whose clocks may be wrong. The last process starts at now.
func TestLossWithWrongClock(t *testing.T) {
	now := time.Now()
	behind, ahead := now.Add(-time.Hour), now.Add(time.Hour)
	for name, test := range map[string]struct {
		earlierStart time.Time
		earlier      func(c *ReplayCache) error
		bound        time.Duration // of the rejected timestamps, from now
	}{
		"set back after the loss": {ahead, func(c *ReplayCache) error { return errors.Join(c.MarkLost(), c.EndWait(now)) }, time.Hour + leadMax},
		"set back before the loss": {now, func(c *ReplayCache) error {
			c.LastRun = ahead
			return c.MarkLost()
		}, time.Hour + leadMax},
		"corrected by a restart during the wait": {behind, (*ReplayCache).MarkLost, leadMax},
		"corrected by a restart after the wait":  {behind, func(c *ReplayCache) error { return errors.Join(c.MarkLost(), c.EndWait(now)) }, 0},
		"corrected during the wait, then set back": {now, func(c *ReplayCache) error {
			return errors.Join(c.MarkLost(), c.EndWait(time.Now().Add(time.Hour)))
		}, time.Hour + leadMax},
		"behind the member that admitted it": {now, func(c *ReplayCache) error { return c.MarkJoined(now, Inheritance{Floor: ahead.UnixMicro()}) }, time.Hour},
		"ahead of the member that admitted it": {now, func(c *ReplayCache) error {
			return c.MarkJoined(now, Inheritance{Floor: behind.UnixMicro(), Waiting: true})
		}, leadMax},
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir() + "/replay"
			c := openReplayCache(t, path, test.earlierStart)
			check(t, errors.Join(c.marks.advance("", behind, time.Time{}, false), test.earlier(c)))
			c = openReplayCache(t, path, now)
			for i, want := range []error{errLost, nil} {
				at := now.Add(test.bound + time.Duration(2*i-1)*time.Minute)
				if err := c.record(Login{Digest: digest{byte(i)}, Created: at, Received: at}, now); !errors.Is(err, want) {
					t.Errorf("timestamp %v from startup: %v, want %v", at.Sub(now), err, want)
				}
			}
			if err := c.History(time.Now()).CheckClock(now); (err != nil) != (test.bound > leadMax) {
				t.Errorf("check of the clock: %v", err)
			}
		})
	}
}

func TestLossWithClockCorrectedWhileRunning(t *testing.T) {
	c, corrected := openReplayCache(t, t.TempDir()+"/replay", time.Now()), time.Now().Add(time.Hour)
	check(t, c.MarkLost())
	if err := c.record(Login{Created: corrected.Add(time.Minute), Received: corrected}, corrected); !errors.Is(err, errLost) {
		t.Errorf("login just after the loss: %v", err)
	}
}

func TestEndOfWaitKeepsEvidenceOfAnotherLoss(t *testing.T) {
	path := t.TempDir() + "/replay"
	c := openReplayCache(t, path, time.Now())
	check(t, errors.Join(c.MarkLost(), os.Remove(path), c.EndWait(time.Now())))
	if !openReplayCache(t, path, time.Now()).History(time.Now()).Waiting {
		t.Error("the deletion of the file went unnoticed")
	}
}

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
		"set back before a report": {now, func(c *ReplayCache) error { return errors.Join(c.MarkRolledBack(ahead), c.MarkRolledBack(now)) }, time.Hour + leadMax},
		"corrected after a report, then set back": {behind, func(c *ReplayCache) error {
			return errors.Join(c.MarkRolledBack(now), c.EndWait(time.Now().Add(time.Hour)))
		}, time.Hour + leadMax},
		"behind the member that admitted it": {now, func(c *ReplayCache) error {
			return c.MarkJoined(now, Inheritance{Floor: ahead.UnixMicro(), Used: true})
		}, time.Hour},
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

func TestLossOfStateWithoutReadableMarks(t *testing.T) {
	for _, zeroed := range []bool{false, true} {
		path := t.TempDir() + "/replay"
		check(t, errors.Join(openReplayCache(t, path, time.Now()).MarkLost(), os.Remove(path+StateSuffix)))
		if zeroed {
			check(t, os.WriteFile(path, make([]byte, markFileBytes), 0o600))
		}
		if _, err := openReplayCache(t, path, time.Now()).Vote(Login{Created: time.Now().Add(time.Minute)}); !errors.Is(err, errLost) {
			t.Errorf("zeroed %t: %v", zeroed, err)
		}
	}
}

func TestRollbackOfRunningProcess(t *testing.T) {
	now := time.Now()
	c := openReplayCache(t, t.TempDir()+"/replay", now.Add(-time.Hour))
	check(t, errors.Join(c.MarkRolledBack(now), c.EndWait(now)))
	for i, correction := range []time.Duration{-time.Hour, 0, time.Hour} {
		at := now.Add(max(correction, 0) + time.Minute)
		if err := c.record(Login{Digest: digest{byte(i)}, Created: at, Received: at}, c.opened.Add(correction)); !errors.Is(err, errLost) {
			t.Errorf("clock changed by %v: %v", correction, err)
		}
	}
	if h := c.History(now); !h.Waiting || h.Lost.Before(now) {
		t.Errorf("just after the report: %+v", h)
	}
	if check(t, c.EndWait(now.Add(LossWait))); c.History(now).Waiting {
		t.Error("the wait did not end")
	}
}

func openOnDemand(t *testing.T, path string, now time.Time) *ReplayCache {
	c := new(ReplayCache)
	c.OpenOnDemand(path, now)
	t.Cleanup(c.Close)
	return c
}

func TestJoinAfterLossWithClockCorrectedByRestart(t *testing.T) {
	path, now := t.TempDir()+"/replay", time.Now()
	member, slow := openReplayCache(t, path, now.Add(-time.Hour)), now.Add(-2*time.Minute)
	check(t, errors.Join(member.MarkLost(), member.EndWait(now)))
	joiner := openOnDemand(t, t.TempDir()+"/replay", slow)
	check(t, joiner.MarkJoined(slow, openReplayCache(t, path, now).History(time.Now()).Inheritance))
	if _, err := joiner.Vote(Login{Created: now.Add(-time.Minute)}); !errors.Is(err, errLost) {
		t.Errorf("login from before the member's startup: %v", err)
	}
}

// Only a node with History.Used rejects older releases, which would drop the floor.
func TestJoinPassesOnUseOfKerberos(t *testing.T) {
	for used, open := range map[bool]func(*testing.T, string, time.Time) *ReplayCache{false: openOnDemand, true: openReplayCache} {
		path, now := t.TempDir()+"/replay", time.Now()
		member := open(t, t.TempDir()+"/replay", now)
		member.LastRun = now.Add(time.Hour)
		check(t, member.MarkLost())
		check(t, openOnDemand(t, path, now).MarkJoined(now, member.History(now).Inheritance))
		h := openOnDemand(t, path, now).History(now)
		if h.Used != used || !h.Waiting || (h.Floor > member.LastRun.UnixMicro()) != used {
			t.Errorf("used %t: %+v", used, h)
		}
	}
}

func TestLossWithUnusableFiles(t *testing.T) {
	for _, suffix := range []string{"", StateSuffix} {
		path := t.TempDir() + "/replay"
		openReplayCache(t, path, time.Now())
		check(t, errors.Join(os.Remove(path+suffix), os.Mkdir(path+suffix, 0o700)))
		c := openOnDemand(t, path, time.Now())
		if suffix != "" && c.EndWait(time.Now()) == nil || !c.History(time.Now()).Waiting {
			t.Errorf("replay%s is unusable, but the node does not wait", suffix)
		}
	}
}

// A node proposes one command for each minute up to these times.
func TestHistoryIsBoundedAfterWrongClock(t *testing.T) {
	path, ahead := t.TempDir()+"/replay", time.Now().Add(time.Hour)
	c := openReplayCache(t, path, ahead)
	check(t, errors.Join(c.MarkLost(), c.marks.advance("", ahead, time.Time{}, false)))
	h := openReplayCache(t, path, time.Now()).History(time.Now())
	if time.Until(h.Lost) > boundLeadMax || time.Until(h.Recorded) > boundLeadMax || h.Floor < ahead.Add(leadMax).UnixMicro() {
		t.Errorf("%+v", h)
	}
}

// LastRun is unknown on a dedicated controller, and follows the wrong clock on a standalone broker.
func TestLossWithClockBehindSurvivingMarks(t *testing.T) {
	path, actual := t.TempDir()+"/replay", time.Now().Add(time.Hour)
	check(t, openReplayCache(t, path, actual).marks.advance("bob", actual, time.Time{}, false))
	check(t, os.Truncate(path+StateSuffix, 0))
	login := Login{Client: "alice", Created: actual.Add(-time.Minute), Received: actual}
	if err := openReplayCache(t, path, time.Now()).record(login, time.Now()); !errors.Is(err, errLost) {
		t.Errorf("login from before the latest mark: %v", err)
	}
}

func TestLossAndFloorNeverDecrease(t *testing.T) {
	now, ahead := time.Now(), time.Now().Add(time.Hour)
	c := openOnDemand(t, t.TempDir()+"/replay", now)
	c.LastRun = ahead
	check(t, errors.Join(c.MarkJoined(now, Inheritance{Floor: ahead.UnixMicro(), Used: true}), c.MarkJoined(now, Inheritance{Floor: 1}), c.MarkLost(), c.EndWait(now)))
	if h := c.History(now); c.state.floor != ahead.UnixMicro() || c.state.lost != ahead.UnixMicro() {
		t.Errorf("%+v, %+v", h, c.state)
	}
}

func TestLossOfStateAndEndOfFileIsFoundAtStartup(t *testing.T) {
	path, now := t.TempDir()+"/replay", time.Now()
	m := &marks{salt: []byte(testSalt)}
	check(t, os.WriteFile(path, append([]byte(testSalt), m.encode(now.UnixMicro())...), 0o600))
	if !openOnDemand(t, path, now).History(now).Waiting {
		t.Error("the node would not withdraw")
	}
}

package kerberos

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/gssapi"

	"ringlog/internal/base/fsinfo"
	kit "ringlog/internal/testkit/kerberostest"
)

const testSalt = "0123456789abcdef"

func openReplayCache(t *testing.T, path string, now time.Time) *ReplayCache {
	c := new(ReplayCache)
	check(t, c.Open(path, now))
	t.Cleanup(c.Close)
	return c
}

func loginAt(t *testing.T, user string, at time.Time) [][]byte {
	l := kit.NewLogin(t, user+"@"+kit.Realm)
	l.Authenticator.CTime, l.Authenticator.Cusec = at.UTC(), 0
	return l.Messages(t)
}

func (a *Acceptor) expect(t *testing.T, want string, messages [][]byte) {
	t.Helper()
	if got := a.outcome(messages); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestReplayAfterRestart(t *testing.T) {
	a, now := newTestAcceptor(t), time.Now()
	clocks := map[string]time.Time{"slow": now.Add(-2 * time.Minute), "exact": now, "fast": now.Add(4 * time.Minute)}
	recorded := map[string][][]byte{}
	for user, at := range clocks {
		recorded[user] = loginAt(t, user, at)
		a.expect(t, user, recorded[user])
		a.expect(t, user, loginAt(t, user, at.Add(-time.Minute))) // must not lower the mark
	}
	for _, start := range []time.Time{now.Add(-time.Hour), now} {
		a.replays = openReplayCache(t, a.replays.marks.file.Name(), start)
		for _, messages := range recorded {
			a.expect(t, kit.Closed, messages)
		}
	}
	for user, at := range clocks {
		a.expect(t, user, loginAt(t, user, at.Add(2*markLead)))
	}
}

func TestReplayWithDamagedFile(t *testing.T) {
	a, now := newTestAcceptor(t), time.Now()
	for _, content := range []string{"", "short", strings.Repeat("\x00", markFileBytes-1), strings.Repeat("\x7f", markFileBytes-1)} {
		a.replays = openReplayCache(t, kit.WriteFile(t, content), now)
		a.expect(t, kit.Closed, loginAt(t, "alice", now))
		a.expect(t, "alice", loginAt(t, "alice", now.Add(time.Second)))
	}
}

func TestReplayFileFormat(t *testing.T) {
	path := kit.WriteFile(t, testSalt+strings.Repeat("\x00", 452064)+"\x00\x03\x8d\x7e\xa4\xc6\x80\x00\x93\xf0\x70\x8d\x78\xc9\x48\xb3")
	m, mark := openReplayCache(t, path, time.Now()).marks, time.Unix(1_000_000_000, 0)
	if m.advance("alice@A", mark, time.Now(), false) == nil {
		t.Error("the stored mark was ignored")
	}
	check(t, m.advance("alice@A", mark.Add(time.Microsecond), time.Now(), false))
}

func TestOnlyMutualLoginsWorkWithoutMarks(t *testing.T) {
	a := newTestAcceptor(t)
	a.replays.Close()
	for _, want := range []string{kit.Closed, kit.Closed, kit.Rejected} {
		a.RequireMutual = want == kit.Rejected
		l := kit.NewLogin(t, "alice@"+kit.Realm)
		a.expect(t, want, l.Messages(t))
		l.Authenticator.Cksum.Checksum[checksumFlagsOffset] |= gssapi.ContextFlagMutual
		_, err := a.Begin().Step(l.Messages(t)[0], time.Now())
		check(t, err)
	}
}

func TestReplayWithRestoredFile(t *testing.T) {
	a, now := newTestAcceptor(t), time.Now()
	a.expect(t, "alice", loginAt(t, "alice", now.Add(-time.Minute)))
	a.replays = openReplayCache(t, a.replays.marks.file.Name(), now)
	a.replays.Strict = true
	a.expect(t, kit.Closed, loginAt(t, "alice", now.Add(-30*time.Second)))
	a.expect(t, "alice", loginAt(t, "alice", now.Add(time.Second)))
}

func TestLoginAfterClockWasAheadAtStartup(t *testing.T) {
	corrected, l := time.Now().UTC().Add(-24*time.Hour), kit.NewLogin(t, "alice@"+kit.Realm)
	l.Ticket.StartTime, l.Authenticator.CTime = corrected, corrected
	_, err := newTestAcceptor(t).Begin().Step(l.Messages(t)[0], corrected)
	check(t, err)
}

func TestLoginsWaitingForDiskAreBounded(t *testing.T) {
	a := newTestAcceptor(t)
	a.replays.waiters.Store(markWaitersMax)
	a.expect(t, kit.Closed, loginAt(t, "alice", time.Now()))
	a.replays.waiters.Add(-1)
	a.expect(t, "alice", loginAt(t, "alice", time.Now()))
}

func TestReplayAfterLossWithFastClock(t *testing.T) {
	for name, lose := range map[string]func(path string, older []byte) error{
		"deleted":   func(path string, _ []byte) error { return os.Remove(path) },
		"truncated": func(path string, _ []byte) error { return os.Truncate(path, slotBytes) },
		"zeroed":    func(path string, _ []byte) error { return os.WriteFile(path, make([]byte, markFileBytes), 0o600) },
		"copied": func(path string, older []byte) error {
			return errors.Join(os.WriteFile(path+".old", older, 0o600), os.Rename(path+".old", path))
		},
		"older without state": func(path string, older []byte) error {
			return errors.Join(os.WriteFile(path, older, 0o600), os.Remove(path+StateSuffix))
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, now := newTestAcceptor(t), time.Now()
			path, recorded := a.replays.path, loginAt(t, "alice", now.Add(3*time.Minute))
			if name == "copied" && fsinfo.MediumOf(path) == "" {
				const noFileIdentity = "this file system cannot tell a copy; the test runs on Linux with ext4, XFS or tmpfs"
				t.Skip(noFileIdentity)
			}
			a.expect(t, "bob", loginAt(t, "bob", now))
			older, err := os.ReadFile(path)
			a.expect(t, "alice", recorded)
			check(t, errors.Join(err, lose(path, older)))
			openReplayCache(t, path, now.Add(-time.Minute))
			a.replays = openReplayCache(t, path, now.Add(-time.Minute)) // a restart does not end the wait
			a.expect(t, kit.Closed, recorded)
			a.expect(t, "alice", loginAt(t, "alice", now.Add(270*time.Second)))
		})
	}
}

func TestReplayStateFormat(t *testing.T) {
	fixture, err := os.ReadFile("testdata/replay-1.state")
	check(t, err)
	state := string(fixture)
	for text, want := range map[string]int64{
		state + "rest": 1,
		strings.Replace(state, "waiting false", "waiting true", 1): 9,
		strings.Replace(state, "created false", "created true", 1): 9,
		strings.Replace(state, "version 1", "version 2", 1):        9,
	} {
		path := kit.WriteFile(t, "")
		check(t, os.WriteFile(path+StateSuffix, []byte(text), 0o600))
		if got := openReplayCache(t, path, time.Unix(9, 0)).state.lost / 1e6; got != want {
			t.Errorf("%q: lost at %d, want %d", text, got, want)
		}
	}
}

// confirmWith makes voter the only other node of c's cluster.
func (c *ReplayCache) confirmWith(t *testing.T, voter *ReplayCache) {
	c.Confirm = func(login Login, _ bool) error {
		var received Login
		message, err := json.Marshal(login)
		check(t, errors.Join(err, json.Unmarshal(message, &received)))
		if isNew, err := voter.Vote(received); !isNew {
			return errors.Join(errReplay, err)
		}
		return nil
	}
}

func TestVoterFollowsStrictBroker(t *testing.T) {
	a, voter, now := newTestAcceptor(t), newTestAcceptor(t), time.Now()
	voter.expect(t, "alice", loginAt(t, "alice", now.Add(-2*time.Minute)))
	a.replays.confirmWith(t, openReplayCache(t, voter.replays.path, now))
	a.expect(t, "alice", loginAt(t, "alice", now.Add(-time.Minute)))
	a.replays.Strict = true
	a.expect(t, kit.Closed, loginAt(t, "alice", now.Add(-time.Minute)))
	a.expect(t, "alice", loginAt(t, "alice", now.Add(time.Minute)))
}

func TestVoteOnLatin1NameAfterRestart(t *testing.T) {
	first, second, now := newTestAcceptor(t).replays, newTestAcceptor(t).replays, time.Now()
	login := Login{Client: "gr\xfc\xdfe@A", Created: now.Add(time.Minute), Received: now, Skew: 5 * time.Minute}
	check(t, first.admit(login, first.opened))
	second.confirmWith(t, openReplayCache(t, first.path, now))
	if err := second.admit(login, second.opened); !errors.Is(err, errReplay) {
		t.Errorf("replay at another broker: %v", err)
	}
}

func TestVoteOnLoginDelayedByDisk(t *testing.T) {
	c, now := newTestAcceptor(t).replays, time.Now()
	c.confirmWith(t, openReplayCache(t, kit.WriteFile(t, ""), now.Add(-time.Minute)))
	received := now.Add(-2 * time.Minute)
	if err := c.admit(Login{Created: received, Received: received, Skew: 5 * time.Minute}, c.opened); !errors.Is(err, errReplay) {
		t.Errorf("login from before the voter's startup: %v", err)
	}
}

func TestVoteAfterLossIgnoresBrokerSettings(t *testing.T) {
	now := time.Now()
	voter := openReplayCache(t, kit.WriteFile(t, ""), now.Add(-3*time.Minute))
	check(t, voter.MarkLost())
	for name, test := range map[string]struct {
		ahead, brokerAhead, skew time.Duration
		want                     error
	}{
		"small clockskew": {0, 0, time.Minute, errLost},
		"slow broker":     {0, -4 * time.Minute, leadMax, errLost},
		"large clockskew": {6 * time.Minute, 0, time.Hour, errAhead},
		"fast broker":     {6 * time.Minute, 4 * time.Minute, leadMax, errAhead},
		"after the wait":  {3 * time.Minute, 0, time.Hour, nil},
	} {
		login := Login{Client: name, Digest: digestOf([]byte(name)), Created: now.Add(test.ahead), Received: now.Add(test.brokerAhead), Skew: test.skew}
		if isNew, err := voter.Vote(login); isNew != (test.want == nil) || !errors.Is(err, test.want) {
			t.Errorf("%s: new: %t, %v, want %v", name, isNew, err, test.want)
		}
	}
}

func TestVoteOnDigestDroppedForSmallerClockskew(t *testing.T) {
	voter, now := newTestAcceptor(t).replays, time.Now()
	old := Login{Created: now.Add(-10 * time.Minute), Skew: time.Hour}
	for _, login := range []Login{old, {Digest: digest{1}, Created: now, Skew: time.Second}} {
		_, err := voter.Vote(login)
		check(t, err)
	}
	if _, err := voter.Vote(old); !errors.Is(err, errForgotten) {
		t.Errorf("replay: %v", err)
	}
}

func TestHistoryWithoutGSSAPI(t *testing.T) {
	path, now := t.TempDir()+"/replay", time.Now()
	ahead := now.Add(4 * time.Minute)
	expect := func(used, recorded, lost bool) {
		t.Helper()
		var c ReplayCache
		c.OpenOnDemand(path, now)
		defer c.Close()
		if h := c.History(time.Now()); h.Used != used || h.Recorded.After(ahead) != recorded || h.Lost.After(ahead) != lost {
			t.Errorf("%+v", h)
		}
	}
	expect(false, false, false)
	_, err := openReplayCache(t, path, now).Vote(Login{Created: ahead})
	check(t, err)
	expect(true, true, false)
	check(t, os.Remove(path))
	expect(true, false, true)
}

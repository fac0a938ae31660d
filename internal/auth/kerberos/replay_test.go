package kerberos

import (
	"errors"
	"testing"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/gssapi"

	kit "ringlog/test/kit/kerberostest"
)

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

func TestLoginAfterClockWasAheadAtStartup(t *testing.T) {
	corrected, l := time.Now().UTC().Add(-24*time.Hour), kit.NewLogin(t, "alice@"+kit.Realm)
	l.Ticket.StartTime, l.Authenticator.CTime = corrected, corrected
	_, err := newTestAcceptor(t).Begin().Step(l.Messages(t)[0], corrected)
	check(t, err)
}

func TestReplayOfDigestDroppedForSmallerClockskew(t *testing.T) {
	cache, now := newTestAcceptor(t).replays, time.Now()
	old := acceptedLogin{Created: now.Add(-10 * time.Minute), Skew: time.Hour}
	for _, login := range []acceptedLogin{old, {Digest: digest{1}, Created: now, Skew: time.Second}} {
		check(t, cache.record(login, cache.started, now))
	}
	if err := cache.record(old, cache.started, now); !errors.Is(err, errForgotten) {
		t.Errorf("replay: %v", err)
	}
}

func TestReplayAfterRestart(t *testing.T) {
	a, recorded := newTestAcceptor(t), loginAt(t, "alice", time.Now().Add(-time.Minute))
	a.expect(t, "alice", recorded)
	a.replays = NewReplayCache()
	a.expect(t, kit.Closed, recorded)
	a.expect(t, "alice", loginAt(t, "alice", time.Now().Add(time.Second)))
}

func TestMutualLoginNeedsNoReplayCache(t *testing.T) {
	a := newTestAcceptor(t)
	a.replays = NewReplayCache()
	for _, want := range []string{kit.Closed, kit.Rejected} {
		a.RequireMutual = want == kit.Rejected
		l := kit.NewLogin(t, "alice@"+kit.Realm)
		l.Authenticator.CTime = l.Authenticator.CTime.Add(-time.Minute)
		a.expect(t, want, l.Messages(t))
		l.Authenticator.Cksum.Checksum[checksumFlagsOffset] |= gssapi.ContextFlagMutual
		_, err := a.Begin().Step(l.Messages(t)[0], time.Now())
		check(t, err)
	}
}

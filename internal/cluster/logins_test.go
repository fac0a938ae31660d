package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/security/kerberos"
	"ringlog/meta"
	"ringlog/raftctl"
)

func TestLoginFixture(t *testing.T) {
	const want = `{"Client":"a@A","Digest":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Created":"1970-01-01T00:00:02.000001Z",` +
		`"Skew":4,"Strict":true,"Incarnation":5}`
	got, err := json.Marshal(loginRequest{kerberos.Login{Client: "a@A", Digest: [16]byte{1}, Created: time.Unix(2, 1000).UTC(),
		Received: time.Unix(3, 0).UTC(), Skew: 4, Strict: true}, 5})
	if err != nil || string(got) != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
}

func TestLoginTally(t *testing.T) {
	for name, test := range map[string]struct {
		votes []loginVote
		want  error
	}{
		"frozen voter": {[]loginVote{{1, true, nil}, {2, true, nil}}, nil},
		"seen":         {[]loginVote{{1, true, nil}, {2, false, nil}}, errLoginSeen},
		"abstentions":  {[]loginVote{{1, true, nil}, {2, false, errStarting}, {3, false, errStarting}}, errNoMajority},
	} {
		tally := loginTally{voters: 3, pending: 3}
		for i, vote := range test.votes {
			if tally.add(vote); tally.decided() != (i == len(test.votes)-1) {
				t.Errorf("%s: decided after vote %d: %t", name, i, tally.decided())
			}
		}
		if err := tally.result(); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

func TestLoginVoteOfOtherIncarnation(t *testing.T) {
	r := newLevelRig(t)
	r.options.VoteOnLogin = func(kerberos.Login) (bool, error) { return true, nil }
	expect := func(want error, incarnation uint32) {
		t.Helper()
		if _, err := r.serveLogin(t.Context(), loginRequest{Incarnation: incarnation}); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	expect(errStarting, 0)
	r.Serve(Services{})
	expect(nil, 0)
	expect(errVoterReplaced, 1)
	if err := r.ConfirmLogin(kerberos.Login{}, true); !errors.Is(err, meta.ErrNotFinalized) {
		t.Errorf("below the feature level: %v", err)
	}
}

func TestLoginCallsToFrozenNodeAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{ctx: t.Context()}
		n.calls.init(n)
		n.calls.endpoint.Send = func(ctx context.Context, _ int32, _ string, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		for range loginCallsMax {
			go n.requestLoginVote(2, loginRequest{})
		}
		synctest.Wait()
		full, other := n.requestLoginVote(2, loginRequest{}), n.requestLoginVote(3, loginRequest{})
		if full.err != errLoginsBusy || other.err != context.DeadlineExceeded {
			t.Errorf("frozen node: %v; other node: %v", full.err, other.err)
		}
	})
}

func TestLoginAtReplacedVoter(t *testing.T) {
	n, now := registeredNode(t), time.Now()
	n.self.Store(&n.options.Self)
	n.Serve(Services{AwaitIndex: func(context.Context, uint64) error { return nil }})
	if err := n.Finalize(t.Context(), meta.LevelMax, false); err != nil {
		t.Fatal(err)
	}
	if err := n.ConfirmLogin(kerberos.Login{Created: now}, true); err != nil {
		t.Fatal(err)
	}
	replacement := n.identity()
	replacement.Incarnation++
	n.self.Store(&replacement)
	if err := n.ConfirmLogin(kerberos.Login{Created: now}, true); !errors.Is(err, errNoMajority) {
		t.Errorf("replay: %v", err)
	}
}

func TestLostLoginsAreAssignedAtStartup(t *testing.T) {
	n, lost := registeredNode(t), time.Now().Add(5*time.Minute)
	n.self.Store(&n.options.Self)
	n.Serve(Services{AwaitIndex: func(context.Context, uint64) error { return nil }})
	if err := n.Finalize(t.Context(), meta.LevelMax, false); err != nil {
		t.Fatal(err)
	}
	mustPropose(t, n, meta.JoinCluster{ID: 2, DirectoryID: [16]byte{2}, PeerAddress: "b"})
	for _, used := range []bool{false, true} {
		n.options.LoginHistory = func(time.Time) kerberos.History {
			return kerberos.History{Inheritance: kerberos.Inheritance{Used: used}, Lost: lost}
		}
		if err := n.withdrawLostLogins(t.Context()); err != nil {
			t.Fatal(err)
		}
		for offset, want := range map[int64]bool{-11: false, -8: true, 0: true, 1: false} {
			if got := n.image().LoginVoters(lost.Unix()/60+offset) != nil; got != want {
				t.Errorf("used %t, minute %+d: assigned: %t", used, offset, got)
			}
		}
	}
}

func TestLostLoginsDoNotBlockJoinBelowFeatureLevel(t *testing.T) {
	n := registeredNode(t)
	if err := n.closeLostLogins(t.Context(), []int64{1}); err != nil || n.image().LoginVoters(1) != nil {
		t.Errorf("voters %v: %v", n.image().LoginVoters(1), err)
	}
}

func TestJoinRequestLoginsFixture(t *testing.T) {
	var request joinRequest
	err := json.Unmarshal([]byte(`{"ClockMillis":5,"LostLoginMinutes":[7]}`), &request)
	if err != nil || request.ClockMillis != 5 || len(request.LostLoginMinutes) != 1 {
		t.Errorf("%+v: %v", request, err)
	}
}

func TestInheritedLoginsFixture(t *testing.T) {
	const want = `{"Snapshot":{"ClusterID":"","Term":0,"Image":null},"Rejection":"",` +
		`"Duplicate":false,"LastCopy":false,"WrongRole":false,"Logins":{"Floor":7,"Waiting":true,"Used":true}}`
	if got, err := json.Marshal(joinResponse{Logins: kerberos.Inheritance{Floor: 7, Waiting: true, Used: true}}); err != nil || string(got) != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
}

// The node's cache calls every login new, as it does after a loss of records with a clock that was set back.
func TestLoginVoteAfterLossWithWrongClock(t *testing.T) {
	n, login := registeredNode(t), kerberos.Login{Created: time.Now().Add(time.Hour)}
	n.self.Store(&n.options.Self)
	n.Serve(Services{AwaitIndex: func(context.Context, uint64) error { return nil }})
	n.options.VoteOnLogin = func(kerberos.Login) (bool, error) { return true, nil }
	if err := errors.Join(n.Finalize(t.Context(), meta.LevelMax, false), n.ConfirmLogin(login, true)); err != nil {
		t.Fatal(err)
	}
	for _, lost := range []bool{false, true} {
		n.options.LoginHistory = func(time.Time) kerberos.History {
			return kerberos.History{Inheritance: kerberos.Inheritance{Waiting: lost}}
		}
		if err := n.withdrawLostLogins(t.Context()); err != nil {
			t.Fatal(err)
		}
		votes, _ := n.serveLogin(t.Context(), loginRequest{Login: login})
		if err := n.ConfirmLogin(login, true); votes == lost || errors.Is(err, errNoMajority) != lost {
			t.Errorf("lost records: %t; votes for other brokers: %t; own login: %v", lost, votes, err)
		}
	}
	if err := n.ConfirmLogin(kerberos.Login{Created: time.Now()}, true); err != nil {
		t.Errorf("login in another minute: %v", err)
	}
}

func TestJoinThatCannotInheritLogins(t *testing.T) {
	n := registeredNode(t)
	for name, test := range map[string]struct {
		used     bool
		ahead    time.Duration
		level    meta.FeatureLevel
		admitted bool
	}{
		"after a loss":     {true, 6 * time.Minute, meta.LevelMax, true},
		"wrong clock":      {true, time.Hour, meta.LevelMax, false},
		"older release":    {true, -time.Hour, 2, false},
		"without Kerberos": {false, time.Hour, 2, true},
	} {
		n.options.LoginHistory = func(now time.Time) kerberos.History {
			return kerberos.History{Inheritance: kerberos.Inheritance{Used: test.used, Floor: now.UnixMicro()}}
		}
		if err := n.prepareLoginsForJoin(t.Context(), test.level, time.Now().Add(-test.ahead)); (err == nil) != test.admitted {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestJoinUsesClockOfJoiningNode(t *testing.T) {
	c := startTokenCluster(t, 1)
	c.loginFloor.Store(time.Now().UnixMicro())
	request := joinRequest{ClockMillis: time.Now().Add(-time.Hour).UnixMilli()}
	joiner, err := c.nodes[0].probe(c.ctx, c.emptyNode(2, 1).identity().Address)
	c.check(err)
	if _, err := c.nodes[0].admit(c.ctx, joiner, request); err == nil || !strings.Contains(err.Error(), "#wrong-clocks") {
		t.Errorf("join: %v", err)
	}
}

func TestJoinFailsUnlessLostLoginsAreClosed(t *testing.T) {
	c := startTokenCluster(t, 1)
	n := c.nodes[0]
	joiner, err := n.probe(c.ctx, c.emptyNode(2, 1).identity().Address)
	c.check(err)
	tooMany := slices.Repeat([]int64{math.MaxInt64}, raftctl.CommandBytesMax/8) // fails this proposal and no other
	_, err = n.admit(c.ctx, joiner, joinRequest{ClockMillis: time.Now().UnixMilli(), LostLoginMinutes: tooMany})
	if _, joined := n.image().Member(2); joined || !errors.Is(err, raftctl.ErrTooLarge) {
		t.Fatalf("joined: %t, %v", joined, err)
	}
	c.await("the join", func() bool {
		_, err := n.admit(c.ctx, joiner, joinRequest{ClockMillis: time.Now().UnixMilli(), LostLoginMinutes: []int64{7}})
		return err == nil
	})
	if voters := n.image().LoginVoters(7); !slices.Equal(voters, []meta.LoginVoter{{ID: meta.WithdrawnLoginVoter}}) {
		t.Errorf("voters of the closed minute: %v", voters)
	}
}

func TestOlderReleaseNeedNotInheritLoginsWithoutFloor(t *testing.T) {
	n := registeredNode(t)
	n.options.LoginHistory = func(time.Time) kerberos.History {
		return kerberos.History{Inheritance: kerberos.Inheritance{Used: true}}
	}
	if err := n.prepareLoginsForJoin(t.Context(), 2, time.UnixMilli(0)); err != nil {
		t.Error(err)
	}
}

func TestLossAtStartupBelowFeatureLevel(t *testing.T) {
	n := registeredNode(t)
	n.options.LoginHistory = func(time.Time) kerberos.History {
		return kerberos.History{Inheritance: kerberos.Inheritance{Waiting: true}}
	}
	if err := n.withdrawLostLogins(t.Context()); err != nil {
		t.Error(err)
	}
}

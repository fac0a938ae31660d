package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/internal/security/kerberos"
	"ringlog/meta"
)

// loginCallsMax bounds the calls that wait for one node.
const loginCallsMax = 256

// loginLookback is how far back a node assigns the minutes whose logins the metadata may not know of.
const loginLookback = 5 * time.Minute

var (
	errOlderJoiner   = errors.New("an older release cannot learn which Kerberos logins have been used; upgrade the joining node")
	errLoginSeen     = errors.New("the authenticator was replayed")
	errNoMajority    = errors.New("no majority of the voters confirms that the login is not a replay")
	errVoterReplaced = errors.New("the voter has been replaced or has lost records")
	errLoginsBusy    = errors.New("too many logins are waiting")
)

type loginRequest struct {
	kerberos.Login
	Incarnation uint32 // of the voter
}

type loginVote struct {
	node  int32
	isNew bool
	err   error // the node cannot tell
}

// logins is the state of the replay check for Kerberos. See docs/internals/authentication.md.
type logins struct {
	mu        sync.Mutex
	calls     map[int32]chan struct{}
	assigning map[int64]func() error // by minute
	inherited kerberos.Inheritance   // set while joining, during startup
}

// assign lets the concurrent logins of a minute share one proposal.
func (l *logins) assign(minute int64, propose func() error) error {
	l.mu.Lock()
	if l.assigning == nil {
		l.assigning = map[int64]func() error{}
	}
	shared := l.assigning[minute]
	if shared == nil {
		shared = sync.OnceValue(func() error {
			err := propose()
			l.mu.Lock()
			defer l.mu.Unlock()
			delete(l.assigning, minute)
			return err
		})
		l.assigning[minute] = shared
	}
	l.mu.Unlock()
	return shared()
}

func (l *logins) callsTo(node int32) chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calls == nil {
		l.calls = map[int32]chan struct{}{}
	}
	if l.calls[node] == nil {
		l.calls[node] = make(chan struct{}, loginCallsMax)
	}
	return l.calls[node]
}

// loginVoters returns the same voters for a login on every node and at any time, or none.
func (n *Node) loginVoters(login kerberos.Login) (voters []meta.LoginVoter, err error) {
	minute := login.Created.Unix() / 60
	if n.image().LoginVoters(minute) == nil {
		err = n.logins.assign(minute, func() error {
			_, err := n.propose(n.ctx, meta.AssignLoginVoters{Minute: minute})
			return err
		})
	}
	return n.image().LoginVoters(minute), err
}

func (n *Node) loginHistory(now time.Time) kerberos.History {
	if n.options.LoginHistory == nil {
		return kerberos.History{}
	}
	return n.options.LoginHistory(now)
}

// assignEarlierLogins keeps future voters from deciding on minutes that may have had logins but have no assignment,
// because this node was standalone, recovered or restored.
func (n *Node) assignEarlierLogins(ctx context.Context, propose func(context.Context, meta.Command) (meta.Result, error)) error {
	now, alone := time.Now(), len(n.image().Members()) <= 1
	history := n.loginHistory(now)
	latest := history.Lost
	if alone && history.Recorded.After(latest) {
		latest = history.Recorded
	}
	if n.image().RequireFeature(meta.FeatureKerberosReplays) != nil {
		return nil
	}
	for minute := now.Add(-loginLookback).Unix() / 60; minute <= latest.Unix()/60; minute++ {
		if n.image().LoginVoters(minute) != nil {
			continue
		}
		switch _, err := propose(ctx, meta.AssignLoginVoters{Minute: minute}); {
		case errors.Is(err, meta.ErrInvalidRequest): // too old to be assigned to anyone
		case err != nil:
			return err
		case !n.image().Clustered(): // no voters yet
			return errStarting
		}
	}
	return nil
}

// assignLostLogins runs at startup, after a conflict report and before the voters change, because existing members
// can become voters without a join through this node.
func (n *Node) assignLostLogins(ctx context.Context, propose func(context.Context, meta.Command) (meta.Result, error)) error {
	if len(n.image().Members()) <= 1 {
		return nil
	}
	return n.assignEarlierLogins(ctx, propose)
}

// withdrawLostLogins runs at startup. It needs no clock, because every login that a cluster has accepted is in an assigned minute.
func (n *Node) withdrawLostLogins(ctx context.Context) error {
	if n.loginHistory(time.Now()).Waiting && n.image().Finalized(meta.FeatureKerberosReplays) {
		if err := n.Insist(ctx, meta.WithdrawLoginVoter{ID: n.id()}); err != nil {
			return err
		}
	}
	return n.assignLostLogins(ctx, n.insist)
}

// prepareLoginsForJoin runs before a node is admitted. It gets that node's highest level and clock.
func (n *Node) prepareLoginsForJoin(ctx context.Context, supported meta.FeatureLevel, clock time.Time) error {
	history := n.loginHistory(time.Now())
	if history.Used && history.Floor > 0 && !supported.Has(meta.FeatureKerberosReplays) {
		return errOlderJoiner
	}
	if err := history.CheckClock(clock); err != nil { // the node would abstain for long; another member may admit it
		return err
	}
	return n.assignEarlierLogins(ctx, n.attempt)
}

// closeLostLogins runs before a node discards the only evidence of logins that the voters may have forgotten.
func (n *Node) closeLostLogins(ctx context.Context, minutes []int64) (err error) {
	if len(minutes) > 0 && n.image().Finalized(meta.FeatureKerberosReplays) {
		_, err = n.attempt(ctx, meta.CloseLoginMinutes{Minutes: minutes})
	}
	return err
}

// InheritedLogins returns what the member that admitted this process knew.
func (n *Node) InheritedLogins() kerberos.Inheritance { return n.logins.inherited }

func (n *Node) serveLogin(_ context.Context, request loginRequest) (isNew bool, err error) {
	if n.services.Load() == nil { // the node may yet find that it has lost records
		return false, errStarting
	}
	self := meta.LoginVoter{ID: n.id(), Incarnation: n.identity().Incarnation}
	voters := n.image().LoginVoters(request.Created.Unix() / 60) // the broker may not know of a withdrawal yet
	if request.Incarnation != self.Incarnation || voters != nil && !slices.Contains(voters, self) {
		return false, errVoterReplaced
	}
	return n.options.VoteOnLogin(request.Login)
}

// ConfirmLogin implements kerberos.ReplayCache.Confirm. n may be nil during startup.
func (n *Node) ConfirmLogin(login kerberos.Login, isNew bool) error {
	if n == nil || n.services.Load() == nil {
		return errStarting
	}
	if err := n.image().RequireFeature(meta.FeatureKerberosReplays); err != nil {
		return err
	}
	voters, err := n.loginVoters(login)
	if err != nil {
		return err
	}
	tally, votes := loginTally{voters: len(voters)}, make(chan loginVote, len(voters))
	for _, voter := range voters {
		if voter.ID == meta.WithdrawnLoginVoter {
			tally.abstentions += "; a voter has lost records"
		} else if voter.ID != n.id() {
			tally.pending++
			go func() { votes <- n.requestLoginVote(voter.ID, loginRequest{login, voter.Incarnation}) }()
		} else if isNew && voter.Incarnation == n.identity().Incarnation {
			tally.confirmed++
		}
	}
	for !tally.decided() {
		tally.add(<-votes)
	}
	return tally.result()
}

func (n *Node) requestLoginVote(node int32, request loginRequest) loginVote {
	calls := n.logins.callsTo(node)
	select {
	case calls <- struct{}{}:
		defer func() { <-calls }()
		isNew, err := n.calls.login.Call(n.ctx, node, request)
		return loginVote{node, isNew, err}
	default:
		return loginVote{node: node, err: errLoginsBusy}
	}
}

// loginTally counts the votes on one login.
type loginTally struct {
	voters, pending, confirmed int
	seen                       error
	abstentions                string
}

func (t *loginTally) add(vote loginVote) {
	t.pending--
	switch {
	case vote.err == nil && !vote.isNew:
		t.seen = fmt.Errorf("%w: node %d has seen it", errLoginSeen, vote.node)
	case vote.err != nil:
		t.abstentions += fmt.Sprintf("; node %d: %v", vote.node, vote.err)
	default:
		t.confirmed++
	}
}

func (t *loginTally) hasMajority() bool { return t.confirmed > t.voters/2 }

func (t *loginTally) decided() bool {
	return t.pending == 0 || t.seen != nil || t.hasMajority()
}

func (t *loginTally) result() error {
	if t.seen != nil || t.hasMajority() {
		return t.seen
	}
	return fmt.Errorf("%w%s", errNoMajority, t.abstentions)
}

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

const (
	// loginGrace is how long a login waits for live nodes beyond the majority, if the voters may have changed.
	loginGrace = 500 * time.Millisecond
	// loginCallsMax bounds the calls that wait for one node.
	loginCallsMax = 256
)

var (
	errLoginSeen     = errors.New("the authenticator was replayed")
	errNoMajority    = errors.New("no majority of the voters confirms that the login is not a replay")
	errVotersChanged = errors.New("the voters have changed since the login's timestamp")
	errLoginsBusy    = errors.New("too many logins are waiting")
)

type loginRequest struct {
	kerberos.Login
	Voters []int32
}

type loginVote struct {
	node  int32
	isNew bool
	err   error // the node cannot tell
}

// logins is the state of the replay check for Kerberos. See docs/internals/authentication.md.
type logins struct {
	mu      sync.Mutex
	voters  []int32
	changed time.Time // zero if the voters are the same as at startup
	calls   map[int32]chan struct{}
}

// noteVoters takes the current voters and returns how long they are known to be unchanged.
func (l *logins) noteVoters(current func() *meta.Image) (voters []int32, age time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if voters, _ = current().Voters(); l.voters != nil && !slices.Equal(l.voters, voters) {
		l.changed = time.Now()
	}
	l.voters = voters
	return voters, time.Since(l.changed)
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

// checkVoters fails if other voters than the present ones may have admitted the login.
func (r loginRequest) checkVoters(voters []int32, age time.Duration) error {
	if !slices.Equal(r.Voters, voters) || r.Received.Sub(r.Created) >= age {
		return errVotersChanged
	}
	return nil
}

func (n *Node) serveLogin(_ context.Context, request loginRequest) (isNew bool, err error) {
	if n.services.Load() == nil { // the node may yet find that it has lost records
		return false, errStarting
	}
	changed := request.checkVoters(n.logins.noteVoters(n.image))
	if isNew, err = n.options.VoteOnLogin(request.Login); isNew {
		err = changed
	}
	return isNew, err
}

// ConfirmLogin implements kerberos.ReplayCache.Confirm. n may be nil during startup.
func (n *Node) ConfirmLogin(login kerberos.Login, isNew bool) error {
	if n == nil || n.services.Load() == nil {
		return errStarting
	}
	image := n.image()
	if err := image.RequireFeature(meta.FeatureKerberosReplays); err != nil {
		return err
	}
	voters, age := n.logins.noteVoters(n.image)
	request := loginRequest{login, voters}
	if err := request.checkVoters(voters, age); err != nil {
		return err
	}
	tally := loginTally{voters: voters}
	if isNew && slices.Contains(voters, n.id()) {
		tally.confirmed++
	}
	unsettled := min(age, n.now()) <= 2*login.Skew // a login is valid that long, so former voters may know it
	var asked []int32
	for _, member := range image.Members() {
		if member.ID == n.id() {
			continue
		}
		awaited := unsettled && image.Alive(member.ID)
		if awaited {
			tally.awaited = append(tally.awaited, member.ID)
		}
		if awaited || slices.Contains(voters, member.ID) {
			asked = append(asked, member.ID)
		}
	}
	votes := make(chan loginVote, len(asked))
	for _, node := range asked {
		go func() { votes <- n.requestLoginVote(node, request) }()
	}
	grace := time.After(loginGrace)
	for tally.pending = len(asked); !tally.decided(); {
		select {
		case vote := <-votes:
			tally.add(vote)
		case <-grace:
			tally.awaited = nil
		}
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

// loginTally counts the votes on one login. Any node can reject it, but only voters confirm it.
type loginTally struct {
	voters, awaited    []int32
	pending, confirmed int
	seen               error
	abstentions        string
}

func (t *loginTally) add(vote loginVote) {
	t.pending--
	t.awaited = slices.DeleteFunc(t.awaited, func(id int32) bool { return id == vote.node })
	switch {
	case vote.err == nil && !vote.isNew:
		t.seen = fmt.Errorf("%w: node %d has seen it", errLoginSeen, vote.node)
	case !slices.Contains(t.voters, vote.node):
	case vote.err != nil:
		t.abstentions += fmt.Sprintf("; node %d: %v", vote.node, vote.err)
	default:
		t.confirmed++
	}
}

func (t *loginTally) hasMajority() bool { return t.confirmed > len(t.voters)/2 }

func (t *loginTally) decided() bool {
	return t.pending == 0 || t.seen != nil || t.hasMajority() && len(t.awaited) == 0
}

func (t *loginTally) result() error {
	if t.seen != nil || t.hasMajority() {
		return t.seen
	}
	return fmt.Errorf("%w%s", errNoMajority, t.abstentions)
}

package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// A restored node waits three session timeouts, within these bounds, for voters that start at about the same time.
	tokenWitnessWaitMin = 3 * time.Second
	tokenWitnessWaitMax = 30 * time.Second
	// tokenComparisons is how often a voter is asked in one check. Nodes differ for a moment after every renewal.
	tokenComparisons = 10
)

var (
	errTokensUnverified      = errors.New("no majority of the voters confirms the delegation tokens")
	errRevocationUnconfirmed = committedError("the change is committed, but no majority of the voters has applied it yet")
)

// committedError is a failure after the commit. See security.Committed.
type committedError string

func (e committedError) Error() string { return string(e) }
func (committedError) Committed() bool { return true }

// tokenQuestion asks whether a node has the same delegation tokens and voters, and not from a restored copy.
type tokenQuestion struct {
	Digest string
	Voters map[int32]uint32 // incarnations by node id
	// Unanimous says that every voter must agree, in which case copies count too. Release 952a6aa ignores it.
	Unanimous bool `json:",omitempty"`
}

func tokensDigest(image *meta.Image) string {
	hash := sha256.New()
	for _, t := range image.Access().Tokens {
		fmt.Fprintln(hash, t.ID, t.ExpiresMillis)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

func voterIncarnations(image *meta.Image) map[int32]uint32 {
	voters := map[int32]uint32{}
	for _, m := range image.Members() {
		if m.Voter {
			voters[m.ID] = m.Incarnation
		}
	}
	return voters
}

func (n *Node) serveTokens(_ context.Context, q tokenQuestion) (bool, error) {
	trusted := !n.options.Restored || n.tokensAccepted.Load() || q.Unanimous && !n.options.Outdated
	image := n.image()
	return trusted && maps.Equal(q.Voters, voterIncarnations(image)) && q.Digest == tokensDigest(image), nil
}

// AcceptTokens says that the tokens of a restored node have been verified or revoked.
func (n *Node) AcceptTokens() { n.tokensAccepted.Store(true) }

// checkTokensVerified must pass before a node is given the metadata and before the voters change. Either could otherwise
// turn the tokens of an unverified copy into those of a majority. It needs no more voters than the change itself, and
// VerifyTokens needs no such change, so waiting cannot deadlock. The image must be current.
func (n *Node) checkTokensVerified(ctx context.Context) error {
	if missing := n.missingTokenWitnesses(ctx, false); len(missing) > 0 {
		return fmt.Errorf("%w: voters %v are unreachable, behind, or checking restored metadata", errTokensUnverified, missing)
	}
	return nil
}

// missingTokenWitnesses returns nil if enough voters confirm this node's tokens, and otherwise those that do not.
func (n *Node) missingTokenWitnesses(ctx context.Context, unanimous bool) []int32 {
	if len(n.image().Access().Tokens) == 0 {
		return nil
	}
	voters := voterIncarnations(n.image())
	agrees := func(ctx context.Context, node int32) bool {
		for range tokenComparisons {
			same, err := n.calls.tokens.Call(ctx, node, tokenQuestion{tokensDigest(n.image()), voters, unanimous})
			if err != nil || same || pacing.Sleep(ctx, retryInterval/tokenComparisons) != nil {
				return err == nil && same
			}
		}
		return false
	}
	enough := len(voters)/2 + 1
	if unanimous {
		enough = len(voters)
	}
	return n.askUntilEnough(ctx, slices.Sorted(maps.Keys(voters)), enough, agrees)
}

// mayRevokeTokens does not look at the tokens, because this node may not have applied the newest ones.
// RemoveExpiredTokens does not count: a restore does not make those tokens valid.
func mayRevokeTokens(command meta.Command) bool {
	switch command := command.(type) {
	case meta.SetTokenExpiry:
		return true
	case meta.AlterAccess:
		return slices.ContainsFunc(command.Credentials, func(c meta.Credential) bool { return c.Iterations == 0 })
	}
	return false
}

// confirmRevocation waits until a majority of the voters has applied a committed command that may revoke tokens.
// A restored quorum silently overwrites an entry that a voter has only stored.
func (n *Node) confirmRevocation(ctx context.Context, command meta.Command) error {
	if !mayRevokeTokens(command) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	index := n.image().Index
	applied := func(ctx context.Context, node int32) bool { // unlike serves, also true for a voter that is starting
		status, err := n.calls.progress.Call(ctx, node, struct{}{})
		return err == nil && status.Applied >= index
	}
	for {
		voters, _ := n.image().Voters()
		silent := n.askUntilEnough(ctx, voters, len(voters)/2+1, applied)
		if len(silent) == 0 {
			return nil
		}
		if pacing.Sleep(ctx, retryInterval/4) != nil {
			return fmt.Errorf("%w: voters %v are unreachable or behind: %w", errRevocationUnconfirmed, silent, ctx.Err())
		}
	}
}

// VerifyTokens reports whether a restored node may keep its tokens: either a majority of the voters shows that no
// revocation was undone, or no voter knows of one. See docs/internals/recovery.md#restored-nodes.
func (n *Node) VerifyTokens(ctx context.Context) (bool, error) {
	defer n.endWait()
	began, wait := n.now(), tokenWitnessWaitMin
	if !n.options.Outdated {
		wait = min(max(wait, 3*n.options.Controller.SessionTimeout), tokenWitnessWaitMax)
	}
	verified := func() bool {
		if n.checkTokensVerified(ctx) == nil {
			return true
		}
		missing := n.missingTokenWitnesses(ctx, true)
		if len(missing) > 0 && n.now() > began+tokenWitnessWaitMin {
			n.reportWait(adminwire.AwaitsTokenVoters,
				fmt.Errorf("voters %v are unreachable or do not confirm them", missing), "timeout", wait)
		}
		return len(missing) == 0
	}
	for ; n.now() < began+wait && ctx.Err() == nil; pacing.Sleep(ctx, retryInterval/4) {
		if verified() {
			return true, nil
		}
	}
	err := n.catchUp(ctx) // this node may only have been cut off
	return err == nil && verified(), err
}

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

	"ringlog/meta"
)

const (
	// tokenWitnessWait is how long a restored node waits for nodes that start at the same time.
	tokenWitnessWait = 3 * time.Second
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
	trusted := !n.options.Restored || n.tokensAccepted.Load()
	image := n.image()
	return trusted && maps.Equal(q.Voters, voterIncarnations(image)) && q.Digest == tokensDigest(image), nil
}

// AcceptTokens says that the tokens of a restored node have been verified or revoked.
func (n *Node) AcceptTokens() { n.tokensAccepted.Store(true) }

// checkTokensVerified must pass before a node is given the metadata and before the voters change. Either could otherwise
// turn the tokens of an unverified copy into those of a majority. It needs no more voters than the change itself, and
// VerifyTokens needs no such change, so waiting cannot deadlock. The image must be current.
func (n *Node) checkTokensVerified(ctx context.Context) error {
	if len(n.image().Access().Tokens) == 0 {
		return nil
	}
	voters := voterIncarnations(n.image())
	agrees := func(ctx context.Context, node int32) bool {
		for range tokenComparisons {
			same, err := n.calls.tokens.Call(ctx, node, tokenQuestion{tokensDigest(n.image()), voters})
			if err != nil || same || !sleep(ctx, retryInterval/tokenComparisons) {
				return err == nil && same
			}
		}
		return false
	}
	if missing := n.askUntilEnough(ctx, slices.Sorted(maps.Keys(voters)), len(voters)/2+1, agrees); len(missing) > 0 {
		return fmt.Errorf("%w: voters %v are unreachable, behind, or checking restored metadata", errTokensUnverified, missing)
	}
	return nil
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
	if !mayRevokeTokens(command) || !n.image().Finalized(meta.FeatureDelegationTokens) {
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
		if !sleep(ctx, retryInterval/4) {
			return fmt.Errorf("%w: voters %v are unreachable or behind: %w", errRevocationUnconfirmed, silent, ctx.Err())
		}
	}
}

// VerifyTokens reports whether the other voters show that no restore has undone a revocation.
// docs/internals/restores.md explains why that takes a majority.
func (n *Node) VerifyTokens(ctx context.Context) (bool, error) {
	verified := func() bool { return n.checkTokensVerified(ctx) == nil }
	for deadline := n.now() + tokenWitnessWait; n.now() < deadline && ctx.Err() == nil; sleep(ctx, retryInterval/4) {
		if verified() {
			return true, nil
		}
	}
	err := n.catchUp(ctx) // this node may only have been cut off
	return err == nil && verified(), err
}

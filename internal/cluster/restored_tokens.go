package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/meta"
)

// tokenWitnessWait is how long a restored node waits for nodes that start at the same time.
const tokenWitnessWait = 3 * time.Second

var errTokensUnverified = errors.New("no majority of the voters confirms the delegation tokens")

// tokenQuestion asks whether a node has the same delegation tokens, and not from a restored copy.
type tokenQuestion struct {
	Digest string
	// Confirmed also requires that a serving quorum has confirmed the metadata of the process. A node that has just
	// started may have its tokens from the one that asks.
	Confirmed bool
}

func tokensDigest(image *meta.Image) string {
	hash := sha256.New()
	for _, t := range image.Access().Tokens {
		fmt.Fprintln(hash, t.ID, t.ExpiresMillis)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

func (n *Node) serveTokens(_ context.Context, q tokenQuestion) (bool, error) {
	trusted := !n.options.Restored || n.tokensAccepted.Load()
	return trusted && (!q.Confirmed || n.confirmed.Load() != nil) && q.Digest == tokensDigest(n.image()), nil
}

// AcceptTokens says that the tokens of a restored node have been verified or revoked.
func (n *Node) AcceptTokens() { n.tokensAccepted.Store(true) }

// checkTokensVerified must pass before a node is given the metadata and before the voters change. Either could otherwise
// turn the tokens of an unverified copy into those of a majority. It needs no more voters than the change itself, and
// VerifyTokens needs no such change, so waiting cannot deadlock. The image must be current.
func (n *Node) checkTokensVerified(ctx context.Context) error {
	voters, _ := n.image().Voters()
	if missing := n.missingWitnesses(ctx, voters, len(voters)/2+1, false); len(missing) > 0 {
		return fmt.Errorf("%w: voters %v are unreachable, behind, or checking restored metadata", errTokensUnverified, missing)
	}
	return nil
}

// missingWitnesses returns nil if there are no tokens or enough nodes have the same, and otherwise the other nodes.
func (n *Node) missingWitnesses(ctx context.Context, nodes []int32, enough int, confirmed bool) []int32 {
	image := n.image()
	if len(image.Access().Tokens) == 0 {
		return nil
	}
	question := tokenQuestion{Digest: tokensDigest(image), Confirmed: confirmed}
	return n.askUntilEnough(ctx, nodes, enough, func(ctx context.Context, node int32) bool {
		same, err := n.calls.tokens.Call(ctx, node, question)
		return err == nil && same
	})
}

// VerifyTokens reports whether other nodes show that no restore has undone a revocation. That takes half of the voters,
// which includes one of every majority. A sole voter relies on any broker that has kept running.
func (n *Node) VerifyTokens(ctx context.Context) (bool, error) {
	witnesses, nominated := n.image().Voters()
	enough := (max(len(witnesses), len(nominated)) + 1) / 2 // a voter that has lost its disk is only nominated
	sole := slices.Equal(witnesses, []int32{n.id()})
	if sole {
		enough = 1
		for _, b := range n.image().Brokers() {
			witnesses = append(witnesses, b.ID)
		}
		witnesses = slices.Compact(slices.Sorted(slices.Values(witnesses)))
	}
	verified := func() bool { return len(n.missingWitnesses(ctx, witnesses, enough, sole)) == 0 }
	for deadline := n.now() + tokenWitnessWait; n.now() < deadline && ctx.Err() == nil; sleep(ctx, retryInterval/4) {
		if verified() {
			return true, nil
		}
	}
	err := n.catchUp(ctx) // this node may only have been cut off
	return err == nil && verified(), err
}

package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"ringlog/meta"
)

// tokenWitnessWait is how long a restored node waits for nodes that start at the same time.
const tokenWitnessWait = 3 * time.Second

// tokenQuestion asks whether a node has the same delegation tokens, and not from a restored copy.
type tokenQuestion struct {
	Digest string
	// Confirmed also requires that a serving quorum has confirmed the metadata of the process. A node that has just
	// started may have its tokens from the one that asks.
	Confirmed bool
	// Uptime is that of the node that asks. A node that has joined with an empty directory since then is no witness.
	Uptime time.Duration
	// Pending asks instead whether the node is a copy that has yet to verify or revoke its tokens.
	Pending bool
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
	if q.Pending {
		return !trusted, nil
	}
	if !n.options.Stored.Clustered() && n.now()-time.Duration(n.attachedAt.Load()) < q.Uptime {
		return false, nil
	}
	return trusted && (!q.Confirmed || n.confirmed.Load() != nil) && q.Digest == tokensDigest(n.image()), nil
}

// AcceptTokens says that the tokens of a restored node have been verified or revoked.
func (n *Node) AcceptTokens() { n.tokensAccepted.Store(true) }

// AwaitRestoredVoters keeps a node that has joined empty from completing a majority that confirms unverified tokens.
func (n *Node) AwaitRestoredVoters(ctx context.Context) error {
	pending := func(ctx context.Context, node int32) bool {
		is, err := n.calls.tokens.Call(ctx, node, tokenQuestion{Pending: true})
		return err == nil && is
	}
	for ; !n.options.Stored.Clustered() && len(n.image().Access().Tokens) > 0; sleep(ctx, retryInterval) {
		if voters, _ := n.image().Voters(); len(n.askUntilEnough(ctx, voters, 1, pending)) > 0 {
			break
		}
	}
	return ctx.Err()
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
	agrees := func(ctx context.Context, node int32) bool {
		same, err := n.calls.tokens.Call(ctx, node, tokenQuestion{Digest: tokensDigest(n.image()), Confirmed: sole, Uptime: n.now()})
		return err == nil && same
	}
	verified := func() bool {
		return len(n.image().Access().Tokens) == 0 || len(n.askUntilEnough(ctx, witnesses, enough, agrees)) == 0
	}
	for deadline := n.now() + tokenWitnessWait; n.now() < deadline && ctx.Err() == nil; sleep(ctx, retryInterval/4) {
		if verified() {
			return true, nil
		}
	}
	err := n.catchUp(ctx) // this node may only have been cut off
	return err == nil && verified(), err
}

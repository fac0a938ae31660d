package tier

import (
	"context"
	"slices"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// Each renewal deletes a claim. In a versioned bucket that would leave a delete marker, which every later listing of
// claimPrefix has to pass over. So replaced claims are erased where the bucket allows it, and listings start after the
// markers that remain: claims sort by sequence, and before the other objects there.

// listedSequences is how far below the current claim a listing starts, so that a failed deletion is repeated.
const listedSequences = pendingMax

// listOwnerObjects lists claimPrefix. It may omit old claims if there is a recent one, which compareClaims does not notice.
func (t *Tier) listOwnerObjects(ctx context.Context, current meta.StoreClaim) ([]objstore.Object, error) {
	if store, ok := t.options.Store.(objstore.Versioner); ok && current.Sequence > listedSequences {
		objects, err := store.ListAfter(ctx, t.claimPrefix(), t.claimKey(meta.StoreClaim{Sequence: current.Sequence - listedSequences}))
		if err != nil || slices.ContainsFunc(objects, isClaim) {
			return objects, err
		}
	}
	return t.options.Store.List(ctx, t.claimPrefix())
}

func isClaim(object objstore.Object) bool {
	_, ok := parseClaim(object.Key)
	return ok && object.Upload == ""
}

// eraseClaim is only for replaced claims: one that was stored twice reappears, which is harmless once there is a later one.
func (t *Tier) eraseClaim(ctx context.Context, claim objstore.Object) error {
	if store, ok := t.options.Store.(objstore.Versioner); ok {
		return store.Erase(ctx, claim.Key)
	}
	return t.options.Store.Delete(ctx, claim)
}

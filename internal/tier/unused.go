package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/internal/tier/objstore"
)

// unusedPeriods is how many renewal periods pass between two listings of an unused store. It may be mounted late.
const unusedPeriods = 6

var errUnknownSegments = fmt.Errorf("%w: the store has segments of this cluster, but the metadata has no tiered topic; if it was restored and the original is gone for good, run ringlog tier take", ErrMismatch)

// watchUnusedStore runs while the metadata knows of no store. It may have been restored to before the first tiered
// topic, and the store may then have the only copy of that topic's records. Nothing is written.
func (o *owner) watchUnusedStore(ctx context.Context, now time.Time) {
	if now.Sub(o.unusedAt) < unusedPeriods*o.period {
		return
	}
	switch err := o.checkUnused(ctx); {
	case ctx.Err() != nil || o.options.Image().UsesRemoteStore():
	case errors.Is(err, ErrMismatch):
		o.report(err)
	case err == nil:
		o.unusedAt = now
		o.report(ErrWaiting) // the first tiered topic still needs a whole comparison
	}
}

// checkUnused returns an ErrMismatch if the store has a claim, or a segment that no hold or delay accounts for. A cluster
// at feature level 1 uploads without a claim.
func (o *owner) checkUnused(ctx context.Context) error {
	var listing []objstore.Object
	if _, _, err := o.inspectListing(ctx, &listing); err != nil {
		return err
	}
	held, err := o.readHolds(ctx, listing)
	if err != nil {
		return err
	}
	objects, err := o.options.Store.List(ctx, o.options.ClusterID+"/")
	if err == nil && slices.ContainsFunc(objects, func(object objstore.Object) bool {
		id, ok := parseObject(object)
		return ok && id.Base >= 0 && !held.exempts(object)
	}) {
		return errUnknownSegments
	}
	return err
}

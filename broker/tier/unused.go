package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// Metadata that was restored to before its first upload knows nothing of the store, which may have the only copy of later
// records. This file reports such a store. It writes nothing.

// unusedPeriods is how many renewal periods pass between two listings of an unused store. It may be mounted late.
const unusedPeriods = 6

var errUnknownSegments = fmt.Errorf("%w: the store has segments of a topic that is not tiered in the metadata; if the cluster was restored and the original is gone for good, run ringlog tier take", errMismatch)

// unusedCheck is the last result of a search for unknown segments.
type unusedCheck struct {
	at  time.Time
	err error
}

// watchUnusedStore takes the place of step while there is no tiered topic, remote log or claim.
func (o *owner) watchUnusedStore(ctx context.Context, now time.Time) {
	if o.searchedLately(now) {
		return
	}
	var listing []objstore.Object
	image, _, err := o.inspectListing(ctx, &listing)
	if err == nil {
		_, err = o.readHolds(ctx, listing)
	}
	if err == nil {
		err = o.checkUnknownSegments(ctx, image, now)
	}
	switch {
	case ctx.Err() != nil || o.options.Image().UsesRemoteStore():
	case errors.Is(err, errMismatch):
		o.report(err)
	case err == nil:
		o.report(ErrWaiting) // the first tiered topic still needs a whole comparison
		o.checked.Store(true)
	case !o.Checked(): // status refers to this
		o.log.Error("tiered storage is unavailable", "error", err)
	}
}

func (o *owner) searchedLately(now time.Time) bool {
	return now.Sub(o.unused.at) < unusedPeriods*o.period
}

// checkUnknownSegments finds the uploads that a cluster made at feature level 1, which left no claim. The mismatch prevents
// uploads, so it lasts until a takeover has held those segments.
func (o *owner) checkUnknownSegments(ctx context.Context, image *meta.Image, now time.Time) error {
	if hasUsedStore(image) || image.RemoteStore().Takeover != meta.NoTakeover {
		return nil
	}
	if o.searchedLately(now) {
		return o.unused.err
	}
	objects, err := o.options.Store.List(ctx, o.options.ClusterID+"/")
	if err != nil {
		return err
	}
	catalogued := map[meta.TopicID]bool{} // a lone segment is an upload that outlasted its topic
	for _, object := range objects {
		if id, ok := parseObject(object); ok && id.Base < 0 {
			catalogued[id.Topic] = true
		}
	}
	explained := func(image *meta.Image) bool {
		return hasUsedStore(image) || !slices.ContainsFunc(objects, func(object objstore.Object) bool {
			id, ok := parseObject(object)
			topic, exists := image.TopicByID(id.Topic)
			return ok && id.Base >= 0 && catalogued[id.Topic] && !(exists && topic.Tiered()) && !o.holds.Load().covers(id)
		})
	}
	if o.unused = (unusedCheck{at: now}); !o.options.Await(ctx, metadataLag, explained) {
		o.unused.err = errUnknownSegments
	}
	return o.unused.err
}

package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// metadataLag is how long a broker waits for newer metadata to explain what it found in the store.
const metadataLag = time.Second

// owner compares the store with the metadata and renews the cluster's claim. One goroutine uses it.
type owner struct {
	*Tier
	period time.Duration
	// matchingSince is zero unless the last comparison succeeded.
	matchingSince time.Time
	// version is that of the record, and changedAt is when it was first seen.
	version   uint64
	changedAt time.Time
	// claim is the pending claim that this process drew, if any.
	claim meta.StoreClaim
	// renewErr is why the last renewal failed, for as long as this broker holds no claim.
	renewErr error
	// mayAcceptLoss says that a request to accept loss, if there is one, was made since the last step.
	mayAcceptLoss bool
	place         place
	unused        unusedCheck
	// supersededSince is zero unless a later state or another copy of the cluster has used the store.
	supersededSince time.Time
	// searchedKept says that findKeptOfDeletedTopics has listed the store.
	searchedKept bool
}

// periodOf returns the time between two renewals of the claim.
func periodOf(interval time.Duration) time.Duration {
	return min(max(2*interval, time.Second), 10*time.Second)
}

func (t *Tier) watchStore(ctx context.Context, interval time.Duration) {
	o := owner{Tier: t, period: periodOf(interval)}
	every(ctx, min(max(interval, 100*time.Millisecond), o.period/2), func() { o.step(ctx, time.Now()) })
}

func (o *owner) step(ctx context.Context, now time.Time) {
	defer o.noteSuperseded(now)
	fresh := o.mayAcceptLoss || o.options.Image().RemoteStore().Takeover != meta.TakeoverAcceptingLoss
	if o.mayAcceptLoss = fresh; !o.options.Image().UsesRemoteStore() {
		o.watchUnusedStore(ctx, now)
		return
	}
	image, found, err := o.survey(ctx, now)
	o.mayAcceptLoss = image.RemoteStore().Takeover != meta.TakeoverAcceptingLoss
	if s := image.RemoteStore(); s.Version != o.version {
		o.version, o.changedAt = s.Version, now
	}
	if err == nil && o.matchingSince.IsZero() {
		o.matchingSince = now
		o.checked.Store(true)
	}
	switch node := o.options.NodeID; {
	case image.RemoteStore().Takeover != meta.NoTakeover:
		switch mode := image.RemoteStore().Takeover; {
		case !controls(image, node):
		case mode == meta.TakeoverAcceptingLoss && !fresh:
			err = o.endTakeover(ctx, mode, errInterrupted)
		case err == nil || errors.Is(err, errMismatch):
			err = o.endTakeover(ctx, mode, o.takeOver(ctx, image, found))
		default:
			err = o.endTakeover(ctx, mode, err)
		}
	case err == nil && renewalDue(image, node, o.period, now.Sub(o.matchingSince), now.Sub(o.changedAt)):
		err = o.renew(ctx, image, found)
		if err != nil && !errors.Is(err, errMismatch) && (isStale(err) || holdsClaim(image, node)) {
			o.noteFailedRenewal(ctx, err)
			err = nil // deletions must go on in a full store
		}
		o.renewErr = err
	}
	if holdsClaim(o.options.Image(), o.options.NodeID) {
		o.renewErr = nil
	}
	if err != nil {
		o.matchingSince = time.Time{}
	}
	if errors.Is(err, errMismatch) && o.claim != (meta.StoreClaim{}) && o.options.Store.Delete(ctx, objstore.Object{Key: o.claimKey(o.claim)}) == nil {
		o.claim = meta.StoreClaim{} // withdrawn, because it would stop the real owner
	}
	if ctx.Err() == nil {
		o.report(cmp.Or(err, o.renewErr))
		o.recheckMissing(ctx)
		if err := o.defendSegments(ctx, o.options.Image(), now); err != nil && ctx.Err() == nil {
			o.failures.Add(1)
			o.log.Error("cannot hold this cluster's segments in a store that another copy has taken", "error", err)
		}
	}
	if o.writable() == nil {
		if err := o.markPlace(ctx); err != nil && ctx.Err() == nil {
			o.log.Warn("cannot record this broker's place in tiered storage", "error", err)
		}
		if err := o.findKeptOfDeletedTopics(ctx); err != nil && ctx.Err() == nil {
			o.log.Error("tiered storage is unavailable", "error", err)
		}
		if err := o.endDelays(ctx); err != nil && ctx.Err() == nil {
			o.failures.Add(1)
			o.log.Error("cannot delete the segments whose delay is over", "error", err)
		}
	}
}

// survey is inspect that also takes note of the store's holds and of this broker's markers.
func (o *owner) survey(ctx context.Context, now time.Time) (*meta.Image, []meta.StoreClaim, error) {
	var listing []objstore.Object
	image, found, err := o.inspectListing(ctx, &listing)
	if err != nil && !errors.Is(err, errMismatch) {
		return image, found, err
	}
	o.notePlaces(image, listing)
	_, holdsErr := o.readHolds(ctx, listing)
	o.delayDue.Store(o.expectsDelay(image))
	if err = cmp.Or(err, holdsErr); err == nil {
		err = o.checkUnknownSegments(ctx, image, now)
	}
	if err == nil && o.place.moved() && !image.RemoteStore().Claimed() && hasUsedStore(image) {
		err = errMoved
	}
	return image, found, err
}

func isStale(err error) bool {
	return errors.Is(err, meta.ErrStaleRemoteStore) || errors.Is(err, meta.ErrStaleRemoteLog)
}

func (o *owner) noteFailedRenewal(ctx context.Context, err error) {
	if ctx.Err() == nil && !isStale(err) {
		o.failures.Add(1)
		if !o.warnIfUncommitted(err) {
			o.log.Error("cannot renew the claim on tiered storage", "error", err)
		}
	}
}

// inspect lists the store's claims and compares them with the image that it returns.
func (t *Tier) inspect(ctx context.Context) (*meta.Image, []meta.StoreClaim, error) {
	return t.inspectListing(ctx, new([]objstore.Object))
}

// inspectListing is inspect that also stores the whole listing.
func (t *Tier) inspectListing(ctx context.Context, listing *[]objstore.Object) (image *meta.Image, found []meta.StoreClaim, err error) {
	for attempt := 1; ; attempt++ {
		image, found = t.options.Image(), nil
		objects, err := t.listOwnerObjects(ctx, image.RemoteStore().Claim)
		if err != nil {
			return image, nil, err
		}
		*listing = objects
		for _, object := range objects {
			if claim, ok := parseClaim(object.Key); ok && object.Upload == "" {
				found = append(found, claim)
			}
		}
		version := image.RemoteStore().Version
		changed := func(now *meta.Image) bool { return now.RemoteStore().Version != version }
		if err = compareClaims(image, found); err == nil || attempt == 3 || !t.options.Await(ctx, metadataLag, changed) {
			return image, found, err
		}
	}
}

// renew replaces the claim. Of two clusters that do so at once, at least one sees the other's claim and gives up.
func (o *owner) renew(ctx context.Context, image *meta.Image, found []meta.StoreClaim) error {
	if !image.RemoteStore().Claimed() {
		if err := o.checkAdoption(ctx, image); err != nil {
			return err
		}
	}
	if err := o.putClaim(ctx, image.RemoteStore(), found, 0); err != nil {
		return err
	}
	image, found, err := o.inspect(ctx)
	if err != nil {
		return err
	}
	if err := o.protectOriginal(ctx, image); err != nil {
		return err
	}
	return o.confirmClaim(ctx, image, found)
}

// putClaim records a pending claim, unless this process has one above floor, and stores it.
func (o *owner) putClaim(ctx context.Context, s meta.RemoteStore, found []meta.StoreClaim, floor uint64) error {
	if !slices.Contains(s.Pending, o.claim) || o.claim.Sequence <= floor {
		next, claim := withPending(s, found, floor, rand.Uint64())
		for _, c := range s.Pending {
			if slices.Contains(found, c) && !slices.Contains(next.Pending, c) { // it would pass for another cluster's
				if err := o.options.Store.Delete(ctx, objstore.Object{Key: o.claimKey(c)}); err != nil {
					return err
				}
			}
		}
		if err := o.commitStore(ctx, next); err != nil {
			return err
		}
		o.claim = claim
	}
	key := o.claimKey(o.claim)
	return o.options.Store.Put(ctx, key, bytes.NewReader(o.claimFrame(key)))
}

// confirmClaim makes the pending claim current, if it is among those found, and deletes the earlier ones.
func (o *owner) confirmClaim(ctx context.Context, image *meta.Image, found []meta.StoreClaim) error {
	claim := o.claim
	if !slices.Contains(image.RemoteStore().Pending, claim) || !slices.Contains(found, claim) {
		return meta.ErrStaleRemoteStore
	}
	o.claim = meta.StoreClaim{} // never withdrawn from now on: a commit that times out may still take effect
	if err := o.commitStore(ctx, withConfirmed(image, claim, o.period)); err != nil {
		return err
	}
	var earlier []objstore.Object
	for _, c := range found {
		if c != claim && c.Sequence <= claim.Sequence {
			earlier = append(earlier, objstore.Object{Key: o.claimKey(c)})
		}
	}
	return deleteEach(ctx, earlier, o.eraseClaim)
}

func (t *Tier) commitStore(ctx context.Context, s meta.RemoteStore) error {
	s.Version++
	return t.options.CommitStore(ctx, meta.ChangeRemoteStore{Store: s})
}

// report publishes the result of a comparison.
func (t *Tier) report(err error) {
	if isStale(err) {
		err = ErrWaiting
	}
	t.mu.Lock()
	before := t.storeErr
	t.storeErr = err
	t.mu.Unlock()
	switch {
	case errors.Is(err, errMismatch):
		t.logMismatch(err)
	case err != nil && err != ErrWaiting:
		t.failures.Add(1)
		if !t.warnIfUncommitted(err) {
			t.log.Error("tiered storage is unavailable", "error", err)
		}
	case err == nil && errors.Is(before, errMismatch):
		t.options.Logger.Info("tiered storage matches the metadata again")
	}
}

func (t *Tier) logMismatch(err error) {
	t.log.Error("tiered storage does not match the metadata; local segments are kept", "error", err)
}

// Superseded reports whether a later state or another copy of the cluster has used the store. It may then have the only
// copy of records that this cluster does not serve.
func (t *Tier) Superseded() bool {
	return t.superseded.Load() && t.Mismatch() != nil
}

// noteSuperseded waits for the mismatch to last, because a broker whose metadata lags behind a renewal finds one too.
// Metadata that has never used the store, as after a reset, has no claim to renew.
func (o *owner) noteSuperseded(now time.Time) {
	if err := o.Mismatch(); errors.Is(err, errOtherOwner) || errors.Is(err, errUnknownSegments) {
		o.supersededSince = cmp.Or(o.supersededSince, now)
	} else {
		o.supersededSince = time.Time{}
	}
	o.superseded.Store(!o.supersededSince.IsZero() && (now.Sub(o.supersededSince) >= startPeriods*o.period || !hasUsedStore(o.options.Image())))
	if o.superseded.Load() || o.supersededSince.IsZero() && o.Mismatch() != nil {
		o.checked.Store(true)
	}
}

// Checked reports whether a comparison of the store with the metadata has had a result since startup. Until then a false
// Superseded means nothing, so call this first.
func (t *Tier) Checked() bool { return t.checked.Load() }

// Mismatch returns an errMismatch while this broker finds that its store is not the cluster's.
func (t *Tier) Mismatch() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if errors.Is(t.storeErr, errMismatch) {
		return t.storeErr
	}
	return t.missingErr
}

// writable returns nil if, as of the last comparison, this broker may change the store and rely on it.
func (t *Tier) writable() error {
	t.mu.Lock()
	err := t.storeErr
	t.mu.Unlock()
	if err == nil && !holdsClaim(t.options.Image(), t.options.NodeID) {
		return ErrWaiting
	}
	return err
}

// checkClaim is writable, with a request that shows that the store has not been swapped or taken since.
func (t *Tier) checkClaim(ctx context.Context) error {
	s := t.options.Image().RemoteStore()
	if err := t.writable(); err != nil || !s.Claimed() {
		return err
	}
	err := t.checkObject(ctx, t.claimKey(s.Claim), frameBytes)
	if errors.Is(err, objstore.ErrMissing) { // or it has just been renewed
		_, _, err = t.inspect(ctx)
	}
	return err
}

// checkObject reads the last byte of an object.
func (t *Tier) checkObject(ctx context.Context, key string, bytes int64) error {
	return t.options.Store.ReadAt(ctx, key, make([]byte, 1), bytes-1)
}

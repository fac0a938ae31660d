package tier

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/tier/objstore"
	"ringlog/meta"
)

// A copy of a stopped cluster has the original's claim. What it lacks is the original's place: each broker leaves a
// marker in the store that names its directory and machine.

var errMoved = fmt.Errorf("%w: this broker's data directory was copied or moved since it used the store; if the original is gone for good, run ringlog cluster upgrade finalize", ErrMismatch)

// place is a broker's knowledge of its markers.
type place struct {
	// marked says that the store has this process's marker, and others are those of its node id at other places.
	marked bool
	others []objstore.Object
	// logs are the remote logs when the process first found other markers.
	logs []*meta.RemoteLog
}

func (t *Tier) placePrefix() string {
	return fmt.Sprintf("%splace-%d-", t.claimPrefix(), t.options.NodeID)
}

func (t *Tier) placeKey() string { return fmt.Sprintf("%s%016x", t.placePrefix(), t.options.Place) }

// notePlaces takes a listing of claimPrefix.
func (o *owner) notePlaces(image *meta.Image, listing []objstore.Object) {
	p := &o.place
	p.marked, p.others = false, nil
	for _, object := range listing {
		switch {
		case o.options.Place == 0 || object.Upload != "" || !strings.HasPrefix(object.Key, o.placePrefix()):
		case object.Key == o.placeKey():
			p.marked = true
		default:
			p.others = append(p.others, object)
		}
	}
	if p.moved() && p.logs == nil {
		p.logs = append([]*meta.RemoteLog{}, image.RemoteLogs()...)
	}
}

func (p *place) moved() bool { return len(p.others) > 0 && !p.marked }

// vouchedFor reports whether the cluster has committed an upload or deletion since this broker found that it has moved.
// Another broker must have made it, which has not moved, so only this one was restored or replaced.
func (p *place) vouchedFor(image *meta.Image) bool {
	before := make(map[partitionKey]uint64, len(p.logs))
	for _, log := range p.logs {
		before[partitionKey{log.Topic, log.Partition}] = log.Version
	}
	return slices.ContainsFunc(image.RemoteLogs(), func(log *meta.RemoteLog) bool { return log.Version > before[partitionKey{log.Topic, log.Partition}] })
}

// checkPlace keeps a broker that may be a copy from changing a store that has no claims to protect it.
func (o *owner) checkPlace(image *meta.Image) error {
	if !image.Allows(meta.FeatureStoreClaims) && o.place.moved() && !o.place.vouchedFor(image) {
		return errMoved
	}
	return nil
}

// mayBeCopy reports whether a broker that is about to renew a claim may have it from a copy of the owner's disks.
func (o *owner) mayBeCopy(image *meta.Image) bool {
	s := image.RemoteStore()
	return !holdsClaim(image, o.options.NodeID) && (o.place.moved() || s.Claimed() && s.Addresses != hashAddresses(image))
}

// markPlace replaces this broker's markers, once it is known to use the right store. REQUIRES: writable returns nil.
func (o *owner) markPlace(ctx context.Context) error {
	if o.options.Place == 0 || o.place.marked && len(o.place.others) == 0 {
		return nil
	}
	if image := o.options.Image(); !image.RemoteStore().Claimed() {
		logs := image.RemoteLogs()
		at := slices.IndexFunc(logs, func(log *meta.RemoteLog) bool { return log.Segments > 0 })
		if at < 0 || o.checkCatalogue(ctx, *logs[at]) != nil {
			return nil
		}
	} else if err := o.checkClaim(ctx); err != nil {
		return err
	}
	if key := o.placeKey(); !o.place.marked {
		if err := o.options.Store.Put(ctx, key, bytes.NewReader(sealFrame(key, newFrame()))); err != nil {
			return err
		}
	}
	o.place.logs = nil
	return o.deleteAll(ctx, o.place.others)
}

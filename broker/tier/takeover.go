package tier

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

const (
	// TakeoverConfig is the broker configuration whose alteration requests a takeover. It is never stored.
	TakeoverConfig = "ringlog.remote.take"
	// Its values.
	TakeIfComplete, TakeAcceptingLoss = "if-complete", "accept-loss"
	// ReleaseHolds is the value that ends all holds instead.
	ReleaseHolds = "release"

	// takeoverLead puts a takeover's claim above any that the previous owner writes in the meantime.
	takeoverLead = 1000
	// salvagedSegmentsMax bounds a catalogue whose length only its own header gives.
	salvagedSegmentsMax = 1 << 20
)

// salvage is what a store has of a remote log.
type salvage struct {
	segments catalogue
	// committed says that the catalogue is the committed one. complete says that no record is missing.
	committed, complete bool
}

// salvageLog reads the committed catalogue or, without it, the newest one that the store has.
func (t *Tier) salvageLog(ctx context.Context, log meta.RemoteLog) (salvage, error) {
	if log.Empty() {
		return salvage{committed: true, complete: true}, nil
	}
	objects, err := t.options.Store.List(ctx, t.prefix(log))
	if err != nil {
		return salvage{}, err
	}
	stored, catalogues := map[string]bool{}, []string{}
	for _, object := range objects {
		if object.Upload == "" {
			if stored[object.Key] = true; path.Ext(object.Key) == ".catalogue" {
				catalogues = append(catalogues, object.Key)
			}
		}
	}
	segments, err := t.downloadCatalogue(ctx, log)
	found := salvage{committed: err == nil, complete: true}
	for slices.Sort(catalogues); isDamage(err) && len(catalogues) > 0; catalogues = catalogues[:len(catalogues)-1] {
		segments, err = t.downloadCatalogueAt(ctx, catalogues[len(catalogues)-1])
	}
	if err != nil && !isDamage(err) {
		return salvage{}, err
	}
	for _, s := range segments.from(log.Start) {
		switch {
		case s.Version > log.Version: // uploaded after this metadata; the offsets may have been reused since
		case s.Version == log.Version && s.Nonce != log.Nonce: // another copy's commit of the same version
		case stored[t.segmentKey(log, s)]:
			found.segments = append(found.segments, s)
		default:
			found.complete = false
		}
	}
	expired := len(segments) > 0 && segments[0].Base >= log.End
	found.complete = found.complete && (expired || len(found.segments.from(log.End-1)) > 0)
	if !found.complete || found.committed || expired {
		return found, nil
	}
	found.complete, err = t.endsLike(ctx, log, found.segments[len(found.segments)-1])
	return found, err
}

// endsLike reports whether a segment of another catalogue can be the last one of log. A copy of the cluster may have
// uploaded other records at the same offsets, but it wrote them in other leader epochs.
func (t *Tier) endsLike(ctx context.Context, log meta.RemoteLog, last segment) (bool, error) {
	if last.Next != log.End || last.Nonce == log.Nonce || last.StateBytes == 0 {
		return last.Next == log.End, nil
	}
	state, err := t.downloadState(ctx, t.segmentKey(log, last), last)
	if isDamage(err) {
		return false, nil
	}
	return err == nil && state.Epochs.Last() == log.EndEpoch, err
}

func (t *Tier) downloadCatalogueAt(ctx context.Context, key string) (catalogue, error) {
	var count [countBytes]byte
	if err := t.options.Store.ReadAt(ctx, key, count[:], int64(len(newFrame()))); err != nil {
		return nil, err
	}
	r := t.downloadFrame(ctx, key, 0, catalogueBytes(min(int64(binary.LittleEndian.Uint32(count[:])), salvagedSegmentsMax)))
	segments := readList[segment](r)
	return segments, r.err
}

// salvageAll calls visit for the remote log of each partition that still exists.
func (t *Tier) salvageAll(ctx context.Context, image *meta.Image, visit func(*round, salvage) error) error {
	for _, log := range image.RemoteLogs() {
		if topic, exists := image.TopicByID(log.Topic); exists {
			found, err := t.salvageLog(ctx, *log)
			if err == nil {
				err = visit(&round{Tier: t, Partition: &Partition{Topic: topic, ID: log.Partition}, remote: *log}, found)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkAdoption returns nil if a store without a claim is the one that the remote logs were written to.
func (t *Tier) checkAdoption(ctx context.Context, image *meta.Image) error {
	return t.salvageAll(ctx, image, func(r *round, found salvage) error {
		switch {
		case t.outdated(r.remote):
			return meta.ErrStaleRemoteStore
		case !found.committed && r.Topic.Tiered():
			return fmt.Errorf("%w: the store lacks the committed catalogue of %s-%d; check the mount and ringlog.remote.url, or see ringlog tier take --help",
				errMismatch, r.Topic.Name, r.ID)
		}
		return t.checkLatest(ctx, r.remote, !found.committed)
	})
}

var (
	errIncomplete  = errors.New("the store lacks committed records")
	errClaimLost   = errors.New("the new claim has disappeared from the store")
	errInterrupted = errors.New("the takeover was interrupted and must be requested again")
)

// takeOver carries out the requested takeover.
func (o *owner) takeOver(ctx context.Context, image *meta.Image, found []meta.StoreClaim) error {
	mode := image.RemoteStore().Takeover
	check := func(r *round, found salvage) error {
		if !found.complete && mode != meta.TakeoverAcceptingLoss && r.Topic.Tiered() {
			return fmt.Errorf("%w of %s-%d", errIncomplete, r.Topic.Name, r.ID)
		}
		return nil
	}
	if err := o.salvageAll(ctx, image, check); err != nil {
		return err
	}
	// The first hold is there even if the takeover ends early. The second has what the previous owner wrote meanwhile.
	shared := mayHaveOtherOwner(image, o.options.NodeID, found)
	hold := func() error { return o.holdStore(ctx, heldForTakeover, shared, mode == meta.TakeoverAcceptingLoss) }
	if err := hold(); err != nil {
		return err
	}
	if err := o.seize(ctx, image.RemoteStore(), found); err != nil {
		return err
	}
	if err := hold(); err != nil {
		return err
	}
	image = o.options.Image()
	sameStore := func() error {
		err := o.checkObject(ctx, o.claimKey(image.RemoteStore().Claim), frameBytes)
		if errors.Is(err, objstore.ErrMissing) {
			return errClaimLost
		}
		return err
	}
	// Again, because the previous owner has only now been stopped.
	return o.salvageAll(ctx, image, func(r *round, found salvage) error {
		if err := cmp.Or(sameStore(), check(r, found)); err != nil || found.committed && found.complete {
			return err
		}
		return r.repair(ctx, found, sameStore)
	})
}

// endTakeover records the result of an attempt. An unexpected error leaves the request for the next step, unless it
// accepts loss: by then, the store may not be the one that the operator meant.
func (o *owner) endTakeover(ctx context.Context, mode meta.StoreTakeover, err error) error {
	s := o.options.Image().RemoteStore()
	switch {
	case s.Takeover != mode:
		return meta.ErrStaleRemoteStore
	case errors.Is(err, errIncomplete), errors.Is(err, errClaimLost), err != nil && mode == meta.TakeoverAcceptingLoss:
		o.options.Logger.Error("takeover of tiered storage rejected", "error", err)
		s.Rejection = err.Error()
	case err != nil:
		return err
	default:
		o.options.Logger.Info("took over tiered storage")
	}
	s.Takeover = meta.NoTakeover
	if err := o.commitStore(ctx, s); err != nil {
		return err
	}
	o.mayAcceptLoss = true
	_, _, err = o.inspect(ctx)
	return err
}

// seize replaces all claims with a new one.
func (o *owner) seize(ctx context.Context, s meta.RemoteStore, found []meta.StoreClaim) error {
	var highest uint64
	for _, c := range found {
		highest = max(highest, c.Sequence)
	}
	if err := o.putClaim(ctx, s, found, highest+takeoverLead); err != nil {
		return err
	}
	return o.confirmClaim(ctx, o.options.Image(), append(found, o.claim))
}

// repair commits a catalogue of the segments that were found. It leaves Start to the leader, which may have the rest.
func (r *round) repair(ctx context.Context, found salvage, check func() error) error {
	if !found.complete {
		r.options.Logger.Warn("dropping records that tiered storage lacks; those that are still local are uploaded again", "topic", r.Topic.Name,
			"partition", r.ID, "segments", r.remote.Segments, "kept", len(found.segments))
	}
	return r.install(ctx, meta.RemoteCommit, r.next(), found.segments, check)
}

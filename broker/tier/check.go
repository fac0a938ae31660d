package tier

import (
	"context"
	"errors"
	"fmt"
	"path"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
)

// witnessesMax bounds the catalogues of other partitions that stand in for a claim.
const witnessesMax = 3

func isDamage(err error) bool {
	return errors.Is(err, engine.ErrCorrupt) || errors.Is(err, objstore.ErrMissing)
}

func (t *Tier) outdated(log meta.RemoteLog) bool {
	return t.options.Image().RemoteLog(log.Topic, log.Partition).Version != log.Version
}

func (t *Tier) checkCatalogue(ctx context.Context, log meta.RemoteLog) error {
	return t.checkObject(ctx, t.catalogueKey(log), catalogueBytes(log.Segments))
}

// checkLog returns nil if the objects of a remote log may be changed now. It bypasses the caches. A caller that
// discards all of them does not need the catalogue.
func (t *Tier) checkLog(ctx context.Context, log meta.RemoteLog, discard bool) error {
	if err := t.checkClaim(ctx); err != nil {
		return err
	}
	if log.Segments > 0 {
		if err := t.checkCatalogue(ctx, log); !errors.Is(err, objstore.ErrMissing) {
			return err
		}
	}
	if !discard && !log.Empty() {
		return t.noteMissing(log)
	}
	image := t.options.Image()
	if image.RemoteStore().Claimed() {
		return nil
	}
	if err := t.checkLatest(ctx, log, log.Segments > 0); err != nil || discard {
		return err
	}
	return t.checkWitnesses(ctx, image)
}

// checkLatest looks for objects that only a later state of the cluster can have written. replaced says that the log's
// catalogue is gone.
func (t *Tier) checkLatest(ctx context.Context, log meta.RemoteLog, replaced bool) error {
	objects, err := t.options.Store.List(ctx, t.prefix(log))
	for _, object := range objects {
		version, ok := versionOf(object.Key)
		if ok && (version > log.Version+1 || version > log.Version && replaced && path.Ext(object.Key) == ".catalogue") {
			if t.outdated(log) {
				return meta.ErrStaleRemoteLog
			}
			return errOtherOwner
		}
	}
	return err
}

// checkWitnesses recognizes a store without a claim by the catalogue of any partition.
func (t *Tier) checkWitnesses(ctx context.Context, image *meta.Image) (err error) {
	tried := 0
	for _, log := range image.RemoteLogs() {
		if topic, exists := image.TopicByID(log.Topic); !exists || image.RemoteEnd(topic, log.Partition) == 0 {
			continue
		}
		if err = t.checkCatalogue(ctx, *log); !errors.Is(err, objstore.ErrMissing) {
			return err
		}
		if err, tried = t.noteMissing(*log), tried+1; tried == witnessesMax {
			break
		}
	}
	return err
}

// noteMissing returns the error for a catalogue that was not found, and has recheckMissing follow it up.
func (t *Tier) noteMissing(log meta.RemoteLog) error {
	if t.outdated(log) {
		return meta.ErrStaleRemoteLog
	}
	t.missing.CompareAndSwap(nil, &log)
	return fmt.Errorf("%w (%s: %w)", errNoCatalogue, t.catalogueKey(log), objstore.ErrMissing)
}

// recheckMissing reports a mismatch for as long as a partition's catalogue stays missing. That needs no claim.
func (t *Tier) recheckMissing(ctx context.Context) {
	noted := t.missing.Load()
	if noted == nil {
		return
	}
	var mismatch error
	image := t.options.Image()
	log := image.RemoteLog(noted.Topic, noted.Partition)
	if topic, exists := image.TopicByID(log.Topic); exists && !log.Empty() && errors.Is(t.checkCatalogue(ctx, log), objstore.ErrMissing) {
		if t.options.Await(ctx, metadataLag, func(*meta.Image) bool { return t.outdated(log) }) || ctx.Err() != nil {
			return
		}
		mismatch = fmt.Errorf("%w (%s-%d)", errNoCatalogue, topic.Name, log.Partition)
		t.logMismatch(mismatch)
	} else {
		t.missing.Store(nil)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.missingErr = mismatch
}

package tier

import (
	"context"
	"errors"
	"fmt"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	local "ringlog/engine/segment"
	"ringlog/meta"
)

func (t *Tier) downloadFrame(ctx context.Context, key string, position, bytes int64) *frameReader {
	data := make([]byte, bytes)
	if _, err := (storedObject{ctx, t.options.Store, key}).ReadAt(data, position); err != nil {
		return &frameReader{err: fmt.Errorf("%w: %w", engine.ErrUnreadable, err)}
	}
	return openFrame(key, data)
}

func (t *Tier) downloadCatalogue(ctx context.Context, log meta.RemoteLog) (catalogue, error) {
	r := t.downloadFrame(ctx, t.catalogueKey(log), 0, catalogueBytes(log.Segments))
	segments := readList[segment](r)
	return segments, r.err
}

// loadCatalogue is downloadCatalogue for readers. If a later state of the cluster has replaced the catalogue, as restored
// metadata finds, it takes the same entries from the newer one.
func (t *Tier) loadCatalogue(ctx context.Context, log meta.RemoteLog) (catalogue, error) {
	segments, err := t.downloadCatalogue(ctx, log)
	if err == nil || t.outdated(log) {
		return segments, err
	}
	t.suspect(ctx, t.catalogueKey(log), 0, err)
	if !errors.Is(err, objstore.ErrMissing) {
		return nil, err
	}
	t.missing.CompareAndSwap(nil, &log)
	whole := log
	whole.Start = 0 // the totals include the segments below Start
	found, salvageErr := t.salvageLog(ctx, whole)
	if found.segments.replaces(log) {
		return found.segments, nil
	}
	if salvageErr != nil {
		return nil, fmt.Errorf("%w: %w", engine.ErrUnreadable, salvageErr)
	}
	return nil, err
}

// replaces reports whether entries of a later catalogue are provably those of log. Equal totals do not show that,
// because another copy of the cluster can upload as many bytes. Only a successor of log's commit has its nonce. A gap
// may come from an entry that was cut short since, and readers would skip it.
func (c catalogue) replaces(log meta.RemoteLog) bool {
	successor := false
	for i, s := range c {
		if i > 0 && s.Base != c[i-1].Next {
			return false
		}
		successor = successor || s.Nonce == log.Nonce
	}
	return successor && int64(len(c)) == log.Segments && c.bytes() == log.Bytes && c[len(c)-1].Next == log.End
}

func (t *Tier) downloadIndex(ctx context.Context, key string, s segment) (index, error) {
	r := t.downloadFrame(ctx, key, s.Bytes, int64(s.IndexBytes))
	x := index{readList[block](r), readList[engine.AbortedTxn](r)}
	t.suspect(ctx, key, s.Base, r.err)
	return x, r.err
}

// downloadState returns the leader epochs and producer state at the end of a segment, if it has them.
func (t *Tier) downloadState(ctx context.Context, key string, s segment) (engine.Reset, error) {
	if s.StateBytes == 0 {
		return engine.Reset{Offset: s.Next}, nil
	}
	r := t.downloadFrame(ctx, key, s.Bytes+int64(s.IndexBytes), int64(s.StateBytes))
	state := engine.Reset{Offset: s.Next, Epochs: readList[local.Epoch](r), Snapshot: readList[byte](r)}
	return state, r.err
}

func (t *Tier) catalogue(log meta.RemoteLog) (catalogue, error) {
	if log.Empty() {
		return nil, nil
	}
	return t.catalogues.get(cacheKey{object: t.catalogueKey(log)}, log.Segments*segmentBytes,
		func(ctx context.Context) (catalogue, error) { return t.loadCatalogue(ctx, log) })
}

func (t *Tier) awaitCatalogue(ctx context.Context, log meta.RemoteLog) (catalogue, error) {
	return await(ctx, t, func() (catalogue, error) { return t.catalogue(log) })
}

func (t *Tier) index(key string, s segment) (index, error) {
	return t.indexes.get(cacheKey{object: key}, int64(s.IndexBytes), func(ctx context.Context) (index, error) { return t.downloadIndex(ctx, key, s) })
}

func (t *Tier) loadEnded(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		t.failures.Add(1)
		if errors.Is(err, engine.ErrCorrupt) {
			t.corrupt.Add(1)
		}
		t.log.Error("cannot read from tiered storage", "error", err)
	}
	t.loaded.fire()
}

// Loaded returns a channel that is closed when the next download ends. Take it before the call that may return ErrPending.
func (t *Tier) Loaded() <-chan struct{} { return t.loaded.channel() }

// await repeats try while it returns ErrPending.
func await[V any](ctx context.Context, t *Tier, try func() (V, error)) (V, error) {
	for {
		loaded := t.Loaded()
		value, err := try()
		if !errors.Is(err, ErrPending) {
			return value, err
		}
		select {
		case <-loaded:
		case <-ctx.Done():
			return value, context.Cause(ctx)
		}
	}
}

package tier

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

const (
	deletesParallel = 8
	// purgeGrace is how long a deleted topic is watched for uploads that were still in flight.
	purgeGrace = 2 * objstore.RequestTimeout
)

func (t *Tier) deleteAll(ctx context.Context, objects []objstore.Object) error {
	return deleteEach(ctx, objects, t.options.Store.Delete)
}

func deleteEach(ctx context.Context, objects []objstore.Object, remove func(context.Context, objstore.Object) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(deletesParallel)
	for _, object := range objects {
		group.Go(func() error { return remove(ctx, object) })
	}
	return group.Wait()
}

// unreferenced lists the objects that are neither used nor held: orphans, which no commit can adopt any more, and those
// written for the next version.
func (t *Tier) unreferenced(ctx context.Context, log meta.RemoteLog, segments catalogue) (orphans, uncommitted []objstore.Object, err error) {
	objects, err := t.options.Store.List(ctx, t.prefix(log))
	if err != nil {
		return nil, nil, err
	}
	used := map[string]bool{t.catalogueKey(log): true}
	for _, s := range segments {
		used[t.segmentKey(log, s)] = true
	}
	objects, err = t.deletable(ctx, slices.DeleteFunc(objects, func(object objstore.Object) bool { return used[object.Key] && object.Upload == "" }))
	for _, object := range objects {
		key := object.Key
		if segmentKey, _, ok := parseNote(object); ok && !used[segmentKey] { // a note goes with its segment
			key = segmentKey
		}
		switch version, ok := versionOf(key); {
		case !ok:
		case version <= log.Version:
			orphans = append(orphans, object)
		case version == log.Version+1:
			uncommitted = append(uncommitted, object)
		}
	}
	return orphans, uncommitted, err
}

// sweep deletes what interrupted uploads and deletions left behind.
func (r *round) sweep(ctx context.Context) error {
	if !r.dirty || r.remote.Version == 0 || r.owesUpload() {
		return nil
	}
	orphans, uncommitted, err := r.unreferenced(ctx, r.remote, r.segments)
	if err == nil && len(uncommitted) > 0 { // their commit may still be in flight: take its version
		err = r.commit(ctx, meta.RemoteCommit, r.next(), r.segments)
	} else if err == nil && len(orphans) > 0 {
		err = r.checkLog(ctx, r.remote, r.remote.Empty())
	}
	if err != nil {
		return err
	}
	return r.deleteFound(ctx, slices.Concat(orphans, uncommitted))
}

// deleteFound deletes objects that come from a listing, so this cluster may not have written them.
func (t *Tier) deleteFound(ctx context.Context, objects []objstore.Object) error {
	if err := t.delayUnknownCommits(ctx, objects); err != nil {
		return err
	}
	return t.deleteUnlessHeld(ctx, objects...)
}

// purge deletes the objects of deleted topics, on the controller. since holds when each topic was first seen deleted.
func (t *Tier) purge(ctx context.Context, since map[meta.TopicID]time.Time) map[meta.TopicID]time.Time {
	image, deleted := t.options.Image(), map[meta.TopicID]time.Time{}
	if !controls(image, t.options.NodeID) {
		return nil
	}
	if t.writable() != nil {
		return since
	}
	var rejected []meta.TopicID
	for _, log := range image.RemoteLogs() {
		if _, exists := image.TopicByID(log.Topic); exists || !deleted[log.Topic].IsZero() {
			continue
		}
		deleted[log.Topic] = cmp.Or(since[log.Topic], time.Now())
		var err error
		if since[log.Topic].IsZero() { // only before the first deletion, which removes the catalogues
			if err = t.checkTopic(ctx, image, log.Topic); err != nil {
				rejected = append(rejected, log.Topic)
			}
		}
		if err == nil {
			err = t.purgeTopic(ctx, *log, time.Since(deleted[log.Topic]) > purgeGrace)
		}
		if err != nil && ctx.Err() == nil {
			t.failures.Add(1)
			if !t.warnIfUncommitted(err) {
				t.log.Error("cannot delete the objects of a deleted topic", "id", log.Topic, "error", err)
			}
		}
	}
	for _, topic := range rejected {
		delete(deleted, topic)
	}
	return deleted
}

func (t *Tier) checkTopic(ctx context.Context, image *meta.Image, topic meta.TopicID) error {
	for _, log := range image.RemoteLogs() {
		if log.Topic == topic {
			if err := t.checkLog(ctx, *log, true); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Tier) purgeTopic(ctx context.Context, log meta.RemoteLog, final bool) error {
	objects, err := t.options.Store.List(ctx, t.topicPrefix(log.Topic))
	if err == nil && (len(objects) > 0 || final) {
		err = t.checkClaim(ctx)
	}
	if err != nil {
		return err
	}
	if err := t.deleteFound(ctx, objects); err != nil || !final {
		return err
	}
	if !t.options.Image().RemoteStore().Claimed() && len(objects) > 0 && len(t.holds.Load().delays) > 0 {
		return nil // without a claim, only the remote log makes the controller watch the store and end the delay
	}
	return t.options.Commit(ctx, meta.ChangeRemoteLog{Op: meta.RemoteForget, Log: log})
}

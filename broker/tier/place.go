package tier

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// A copy of a stopped cluster has the original's claim. What it lacks is the original's directory, so each broker leaves
// markers in the store. Another place proves that the directory was copied, and the same mount proves that it was not.
// Between the two, the site (site.go) says whether a block-level clone is probable.

// errMoved keeps a copy from claiming a store that has never been claimed. Its original may still run at feature level 1,
// where it renews no claim that would show that.
var errMoved = fmt.Errorf("%w: this broker's data directory was copied or replaced since it used the store; if the original is gone for good, run ringlog tier take", errMismatch)

// marker is what the store has of one kind of a broker's markers.
type marker struct {
	// key is that of this process's marker, or empty if it has none. marked says that the store has it.
	key    string
	marked bool
	others []objstore.Object
}

// place is a broker's knowledge of its markers.
type place struct {
	directory, mount, site marker
	// elsewhere says that the directory was last used at a site that suggests a clone.
	elsewhere bool
	// unmarked says that the store has no place of any broker, as after a release without markers.
	unmarked bool
	// defended says that this process has held its segments against the store's other owner.
	defended bool
	// takenSince is zero unless the last comparison found another owner.
	takenSince time.Time
	// settled says that this process needs no further delay.
	settled bool
}

func (t *Tier) findMarker(listing []objstore.Object, kind, name string) (m marker) {
	if name == "" {
		return m
	}
	prefix := fmt.Sprintf("%s%s-%d-", t.claimPrefix(), kind, t.options.NodeID)
	m.key = prefix + name
	for _, object := range listing {
		switch {
		case object.Upload != "" || !strings.HasPrefix(object.Key, prefix):
		case object.Key == m.key:
			m.marked = true
		default:
			m.others = append(m.others, object)
		}
	}
	return m
}

func hashName(hash uint64) string {
	if hash == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", hash)
}

// replaced reports whether the store has only other markers.
func (m *marker) replaced() bool { return len(m.others) > 0 && !m.marked }

func (m *marker) current() bool { return m.key == "" || m.marked && len(m.others) == 0 }

// notePlaces takes a listing of claimPrefix.
func (o *owner) notePlaces(image *meta.Image, listing []objstore.Object) {
	p := &o.place
	p.directory, p.mount = o.findMarker(listing, "place", hashName(o.options.Place)), o.findMarker(listing, "mount", hashName(o.options.Mount))
	p.unmarked = p.directory.key != "" && !slices.ContainsFunc(listing, func(object objstore.Object) bool { return strings.HasPrefix(object.Key, o.claimPrefix()+"place-") })
	if self, registered := image.Broker(o.options.NodeID); registered && o.options.HostName != "" {
		here := siteOf(o.options.HostName, o.options.Machine, self)
		p.site = o.findMarker(listing, "site", here.String())
		p.elsewhere = p.site.replaced() && !p.mount.marked && slices.ContainsFunc(p.site.others, func(object objstore.Object) bool {
			before, ok := parseSite(object.Key)
			return ok && here.suggestsClone(before)
		})
	}
}

func (p *place) moved() bool { return p.directory.replaced() }

// stayed reports whether the directory is known to be the one that last used the store.
func (p *place) stayed() bool { return p.mount.marked && !p.site.replaced() }

// protectOriginal precedes the confirmation of a claim. Without one of its own, a broker may run on a copy of the owner's disks.
func (o *owner) protectOriginal(ctx context.Context, image *meta.Image) error {
	switch {
	case holdsClaim(image, o.options.NodeID):
		return nil
	case o.place.moved() || o.place.elsewhere || o.place.unmarked && changedAddresses(image):
		return o.holdStore(ctx, heldForCopy, true, false)
	case !image.RemoteStore().Claimed() && hasUsedStore(image):
		objects, err := o.options.Store.List(ctx, o.options.ClusterID+"/")
		if err == nil {
			err = o.delayUnknownCommits(ctx, objects)
		}
		if err != nil {
			return err
		}
	}
	return o.delayDeletions(ctx)
}

// markPlace replaces this broker's markers, once it is known to use the right store. REQUIRES: writable returns nil.
func (o *owner) markPlace(ctx context.Context) error {
	p := &o.place
	if p.directory.current() && p.mount.current() && p.site.current() {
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
	for _, m := range []marker{p.directory, p.mount, p.site} {
		if m.key != "" && !m.marked {
			if err := o.options.Store.Put(ctx, m.key, bytes.NewReader(sealFrame(m.key, newFrame()))); err != nil {
				return err
			}
		}
	}
	return o.deleteAll(ctx, slices.Concat(p.directory.others, p.mount.others, p.site.others))
}

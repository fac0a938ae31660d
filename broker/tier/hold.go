package tier

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
)

// A hold exempts objects from deletion until the operator releases it, because another history of the cluster may need
// them. It is an object next to the claim, so every copy of the cluster obeys it and no restore of metadata undoes it.
//
// At level 1, a restore hold has all segments of its commit. At level 2, any changed broker address causes a copy hold
// if the last release to use the store had no holds.

const (
	holdName = "hold-%020d-%016x-%d"
	// holdBytesMax bounds a hold whose length only its name gives.
	holdBytesMax = 256 << 20
)

// holdReason says why a hold was placed. The numbers are stored.
type holdReason uint8

const (
	heldForCopy     holdReason = iota // a copied cluster has claimed the store
	heldForTakeover                   // tier take or cluster recover
	heldForRewind                     // the leader's log differs from the remote one
	heldForRestore                    // a catalogue is newer than the metadata
	heldForRestart                    // the reason of a delay
)

// String returns the name that operators see.
func (r holdReason) String() string {
	if names := []string{"copy", "takeover", "divergence", "restore", "restart"}; int(r) < len(names) {
		return names[r]
	}
	return "unknown"
}

// objectID is what the key of a catalogue or segment says. Base is -1 for a catalogue.
type objectID struct {
	Topic          meta.TopicID
	Partition      int32
	Base           int64
	Version, Nonce uint64
}

func compareObjectIDs(a, b objectID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Base, b.Base),
		cmp.Compare(a.Version, b.Version), cmp.Compare(a.Nonce, b.Nonce))
}

// parseObject recognizes a complete catalogue or segment.
func parseObject(object objstore.Object) (id objectID, ok bool) {
	parts := strings.Split(object.Key, "/")
	if object.Upload != "" || len(parts) != 4 || len(parts[1]) != hex.EncodedLen(len(id.Topic)) {
		return id, false
	}
	_, err := hex.Decode(id.Topic[:], []byte(parts[1]))
	switch name := parts[2] + " " + parts[3]; {
	case err != nil:
	case path.Ext(name) == ".segment":
		_, err = fmt.Sscanf(name, "%d %d-%x-%d.segment", &id.Partition, &id.Version, &id.Nonce, &id.Base)
	case path.Ext(name) == ".catalogue":
		id.Base = -1
		_, err = fmt.Sscanf(name, "%d %d-%x.catalogue", &id.Partition, &id.Version, &id.Nonce)
	default:
		return id, false
	}
	return id, err == nil
}

func segmentID(log meta.RemoteLog, s segment) objectID {
	return objectID{log.Topic, log.Partition, s.Base, s.Version, s.Nonce}
}

// setAside is a held segment with records that no partition serves.
type setAside struct {
	ID       objectID
	Reason   holdReason
	Accepted bool // by the operator
	Use      segmentUse
}

// segmentUse is what the partition's leader has made of a set-aside segment. It only rises. The numbers are stored.
type segmentUse uint8

const (
	segmentUnexamined segmentUse = iota
	segmentUnused
	segmentCopied // the partition serves all its records again
)

// hold is the content of one hold object, or the union of several. All lists are sorted.
type hold struct {
	reasons []holdReason
	// nonces name the commits whose objects are all held.
	nonces   []uint64
	segments []setAside
}

func (h *hold) covers(id objectID) bool {
	_, whole := slices.BinarySearch(h.nonces, id.Nonce)
	return whole || h.setsAside(id)
}

func (h *hold) setsAside(id objectID) bool {
	_, found := slices.BinarySearchFunc(h.segments, id, func(s setAside, id objectID) int { return compareObjectIDs(s.ID, id) })
	return found
}

// with returns the union. A segment that both list keeps the entry with the higher Use, or else that in h.
func (h *hold) with(other hold) hold {
	segments := slices.Concat(h.segments, other.segments)
	slices.SortStableFunc(segments, func(a, b setAside) int { return cmp.Or(compareObjectIDs(a.ID, b.ID), cmp.Compare(b.Use, a.Use)) })
	return hold{sortedSet(h.reasons, other.reasons), sortedSet(h.nonces, other.nonces), slices.CompactFunc(segments, func(a, b setAside) bool { return a.ID == b.ID })}
}

func sortedSet[T cmp.Ordered](a, b []T) []T {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// holds is what a store had at one listing. It is immutable.
type holds struct {
	hold
	delays []delay
	// objects has those of holds and delays, and lasting only those of holds.
	objects, lasting []objstore.Object
	sequence         uint64 // the highest
	// damage says why a hold cannot be read. Every object then counts as held.
	damage error
	// corrupt says that the damage has lasted for two listings, so it is not a hold that was just replaced.
	corrupt bool
}

func (h *holds) exempts(object objstore.Object) bool {
	id, ok := parseObject(object)
	return ok && (h.damage != nil || h.covers(id) || h.delayed(id))
}

// loadHolds lists the store's holds.
func (t *Tier) loadHolds(ctx context.Context) (*holds, error) {
	objects, err := t.listOwnerObjects(ctx, t.options.Image().RemoteStore().Claim)
	if err != nil {
		return nil, err
	}
	return t.readHolds(ctx, objects)
}

// readHolds returns the holds in a listing of claimPrefix. It downloads them if they have changed.
func (t *Tier) readHolds(ctx context.Context, listing []objstore.Object) (*holds, error) {
	type entry struct{ size, untilMillis int64 }
	found, entries := new(holds), []entry(nil)
	for _, object := range listing {
		var sequence, nonce uint64
		var e entry
		name := path.Base(object.Key)
		if object.Upload != "" || path.Ext(name) != "" {
			continue
		}
		if _, err := fmt.Sscanf(name, holdName, &sequence, &nonce, &e.size); err == nil {
			found.lasting, found.sequence = append(found.lasting, object), max(found.sequence, sequence)
		} else if _, err := fmt.Sscanf(name, delayName, &e.untilMillis, &nonce, &e.size); err != nil {
			continue
		}
		found.objects, entries = append(found.objects, object), append(entries, e)
	}
	last := t.holds.Load()
	unchanged := slices.Equal(last.objects, found.objects)
	if unchanged && last.damage == nil {
		return last, nil
	}
	for i, object := range found.objects {
		r := t.downloadFrame(ctx, object.Key, 0, min(max(entries[i].size, frameBytes), holdBytesMax))
		h := hold{readList[holdReason](r), readList[uint64](r), readList[setAside](r)}
		var ordinary []retention
		if r.version == retentionVersion {
			ordinary = readList[retention](r)
		} else if t.placedSinceStart(entries[i].untilMillis) {
			ordinary = t.options.StartRetention.topics
		}
		switch {
		case r.err == nil && slices.Contains(found.lasting, object):
			found.hold = found.with(h)
		case r.err == nil:
			found.delays = append(found.delays, delay{object, entries[i].untilMillis, h.nonces, ordinary})
		case isDamage(r.err) || errors.Is(r.err, engine.ErrNewerFormat): // or it has just been replaced
			found.damage, found.corrupt = r.err, unchanged
		default:
			return nil, r.err
		}
	}
	t.holds.Store(found)
	return found, nil
}

// withoutHeld removes the objects that must not be deleted.
func (t *Tier) withoutHeld(ctx context.Context, objects []objstore.Object) ([]objstore.Object, error) {
	if !slices.ContainsFunc(objects, func(object objstore.Object) bool { _, ok := parseObject(object); return ok }) {
		return objects, nil
	}
	h, err := t.loadHolds(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(objects, h.exempts), nil
}

// deletable is withoutHeld for objects that no partition uses.
func (t *Tier) deletable(ctx context.Context, unused []objstore.Object) ([]objstore.Object, error) {
	objects, err := t.withoutHeld(ctx, slices.Clone(unused))
	t.noteKept(t.holds.Load(), unused...)
	return objects, err
}

// deleteUnlessHeld is how catalogues and segments are deleted, except by deleteExpired.
func (t *Tier) deleteUnlessHeld(ctx context.Context, objects ...objstore.Object) error {
	objects, err := t.deletable(ctx, objects)
	if err != nil {
		return err
	}
	return t.deleteAll(ctx, objects)
}

// putHold stores a hold or delay under a name that gives its size.
func (t *Tier) putHold(ctx context.Context, name func(bytes int) string, version uint32, h hold, ordinary ...retention) error {
	frame := appendList(appendList(appendList(newFrameOf(version), h.reasons), h.nonces), h.segments)
	if version == retentionVersion {
		frame = appendList(frame, ordinary)
	}
	key := t.claimPrefix() + name(len(frame)+crc32.Size)
	if err := t.options.Store.Put(ctx, key, bytes.NewReader(sealFrame(key, frame))); err != nil {
		return fmt.Errorf("storing a hold: %w", err)
	}
	return nil
}

// addHold replaces the store's holds by one that also has more.
func (t *Tier) addHold(ctx context.Context, more hold) error {
	if len(more.nonces)+len(more.segments) == 0 {
		return nil
	}
	old, err := t.loadHolds(ctx)
	if err != nil {
		return err
	}
	if len(more.reasons) == 0 { // it only updates entries, which a release may have removed
		more.segments = slices.DeleteFunc(slices.Clone(more.segments), func(s setAside) bool { return !old.covers(s.ID) })
	}
	h := old.with(more)
	if len(h.nonces) == len(old.nonces) && slices.Equal(h.segments, old.segments) {
		return nil
	}
	if err := t.putHold(ctx, func(bytes int) string { return fmt.Sprintf(holdName, old.sequence+1, rand.Uint64(), bytes) }, formatVersion, h); err != nil {
		return err
	}
	if len(more.reasons) > 0 {
		t.logHold(more.reasons[0], len(h.segments))
	}
	if old.damage == nil {
		err = t.deleteAll(ctx, old.lasting)
	}
	_, reloadErr := t.loadHolds(ctx)
	return cmp.Or(err, reloadErr)
}

func (t *Tier) logHold(reason holdReason, setAside int) {
	t.options.Logger.Warn("objects in tiered storage are exempt from deletion; see ringlog tier held", "reason", reason, "segments_set_aside", setAside)
}

// holdStore sets aside the segments that the metadata does not account for. With all, it also holds every other object
// that the store has now.
func (t *Tier) holdStore(ctx context.Context, reason holdReason, all, accepted bool) error {
	objects, err := t.options.Store.List(ctx, t.options.ClusterID+"/")
	if err != nil {
		return err
	}
	image := t.options.Image()
	served, err := t.servedSegments(ctx, image)
	if err != nil {
		return err
	}
	catalogued := map[uint64]bool{}
	for _, object := range objects {
		if id, ok := parseObject(object); ok && id.Base < 0 {
			catalogued[id.Nonce] = true
		}
	}
	// A copy has the store's claim, so only the last seconds of the original can be unknown to it.
	leftOver := func(id objectID) bool {
		version := image.RemoteLog(id.Topic, id.Partition).Version
		return reason == heldForCopy && (id.Version <= version || id.Version == version+1 && !catalogued[id.Nonce] || t.holds.Load().delayed(id))
	}
	h := hold{reasons: []holdReason{reason}}
	for _, object := range objects {
		id, ok := parseObject(object)
		if ok && all {
			h.nonces = append(h.nonces, id.Nonce)
		}
		if ok && id.Base >= 0 && !served[id] && !discarded(image, id) && !leftOver(id) {
			h.segments = append(h.segments, setAside{id, reason, accepted, segmentUnexamined})
		}
	}
	return t.addHold(ctx, h)
}

// servedSegments returns the segments that the store has of the image's remote logs.
func (t *Tier) servedSegments(ctx context.Context, image *meta.Image) (map[objectID]bool, error) {
	served := map[objectID]bool{}
	return served, t.salvageAll(ctx, image, func(r *round, found salvage) error {
		for _, s := range found.segments {
			served[segmentID(r.remote, s)] = true
		}
		return nil
	})
}

// discarded reports whether the metadata shows that retention or a user has deleted a segment's records.
func discarded(image *meta.Image, id objectID) bool {
	log := image.RemoteLog(id.Topic, id.Partition)
	topic, exists := image.TopicByID(id.Topic)
	return id.Version <= log.Version && (!exists || !topic.Tiered() || id.Base < log.Start)
}

// holdRewound sets aside the segments that are about to leave the catalogue, or to be cut short, although they have not expired.
func (r *round) holdRewound(ctx context.Context, from int64) error {
	h, accepted := hold{reasons: []holdReason{heldForRewind}}, r.Topic.Partitions[r.ID].UncleanEpoch > r.remote.EndEpoch
	for _, s := range r.segments.from(max(from, r.remote.Start)) {
		h.segments = append(h.segments, setAside{segmentID(r.remote, s), heldForRewind, accepted, segmentUnused})
	}
	if err := r.checkLog(ctx, r.remote, true); err != nil {
		return err
	}
	return r.addHold(ctx, h)
}

// Release ends all holds and delays. It deletes the held objects that no leader would find; the leaders delete the other unused ones.
func (t *Tier) Release(ctx context.Context) error {
	if err := t.checkClaim(ctx); err != nil {
		return err
	}
	h, err := t.loadHolds(ctx)
	if err != nil || len(h.objects) == 0 {
		return err
	}
	objects, err := t.options.Store.List(ctx, t.options.ClusterID+"/")
	if err == nil {
		err = t.checkClaim(ctx) // the listing may have taken long
	}
	if err != nil {
		return err
	}
	image := t.options.Image()
	objects = slices.DeleteFunc(objects, func(object objstore.Object) bool {
		id, ok := parseObject(object)
		_, exists := image.TopicByID(id.Topic)
		version := image.RemoteLog(id.Topic, id.Partition).Version
		return !ok || !h.covers(id) && !h.delayed(id) || exists && id.Version <= version+1
	})
	if err := t.deleteAll(ctx, objects); err != nil {
		return err
	}
	if err := t.deleteAll(ctx, h.objects); err != nil {
		return err
	}
	t.options.Logger.Info("released the held objects of tiered storage", "segments_set_aside", len(h.segments))
	if h, err = t.loadHolds(ctx); err == nil && len(h.objects) > 0 {
		return errors.New("a new hold was placed meanwhile; see ringlog tier held")
	}
	return err
}

// HeldSegment is a segment with records that no partition serves.
type HeldSegment struct {
	// Topic is the topic's id in hexadecimal if the metadata lacks it.
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	FirstOffset int64  `json:"first_offset"`
	Reason      string `json:"reason"`
	Accepted    bool   `json:"accepted"`
	Key         string `json:"key"`
}

// Held is the response of /v1/tier-held.
type Held struct {
	// Reasons is empty if nothing is held.
	Reasons  []string      `json:"reasons"`
	Segments []HeldSegment `json:"segments"`
	// DelayedUntil is when the last hold for the reason "restart" ends.
	DelayedUntil time.Time `json:"delayed_until,omitzero"`
	// Error says why a hold cannot be read. Nothing is deleted then.
	Error string `json:"error,omitempty"`
	// URL, Endpoint and Region locate the store.
	URL      string `json:"url"`
	Endpoint string `json:"endpoint,omitempty"`
	Region   string `json:"region,omitempty"`
}

// Held describes the store's holds, without its location.
func (t *Tier) Held(ctx context.Context) (Held, error) {
	h, err := t.loadHolds(ctx)
	if err != nil {
		return Held{}, err
	}
	held, image := Held{Reasons: []string{}, Segments: []HeldSegment{}}, t.options.Image()
	for _, reason := range h.reasons {
		held.Reasons = append(held.Reasons, reason.String())
	}
	if slices.ContainsFunc(h.delays, delay.isEndless) && !slices.Contains(h.reasons, heldForCopy) {
		held.Reasons = append(held.Reasons, heldForCopy.String())
	}
	if h.delayedUntilMillis() > 0 {
		held.Reasons, held.DelayedUntil = append(held.Reasons, heldForRestart.String()), time.UnixMilli(h.delayedUntilMillis()).UTC()
	}
	if h.damage != nil {
		held.Reasons, held.Error = append(held.Reasons, "unknown"), h.damage.Error()
	}
	for _, s := range h.segments {
		if s.Use == segmentCopied {
			continue
		}
		name := hex.EncodeToString(s.ID.Topic[:])
		if topic, exists := image.TopicByID(s.ID.Topic); exists {
			name = topic.Name
		}
		key := t.segmentKey(meta.RemoteLog{Topic: s.ID.Topic, Partition: s.ID.Partition}, segment{Version: s.ID.Version, Nonce: s.ID.Nonce, Base: s.ID.Base})
		held.Segments = append(held.Segments, HeldSegment{name, s.ID.Partition, s.ID.Base, s.Reason.String(), s.Accepted, key})
	}
	return held, nil
}

// Holding reports, as of the last listing, whether the store has a hold that does not end by itself in time, and how
// many segments it sets aside without the operator's consent. A corrupt hold counts as one. It does not block.
func (t *Tier) Holding() (held bool, unaccepted int) {
	h := t.holds.Load()
	for _, s := range h.segments {
		if !s.Accepted && s.Use != segmentCopied {
			unaccepted++
		}
	}
	if h.corrupt && len(h.lasting) > 0 {
		unaccepted = max(unaccepted, 1)
	}
	byWrongClock := h.delayedUntilMillis() > t.options.NowMillis()+2*deletionDelay.Milliseconds()
	return len(h.lasting) > 0 || h.corrupt || byWrongClock || slices.ContainsFunc(h.delays, delay.isEndless), unaccepted
}

package tier

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"ringlog/broker/tier/objstore"
	"ringlog/engine/plan"
	"ringlog/meta"
)

// A delay does not keep what the original would let expire too. It lists the retention that each topic had when the
// broker started, and a leader deletes a delayed segment that has also expired by that retention.
//
// A clone may have started with another configuration file. So each claim records the default retention, and a broker
// that starts with a shorter one lists nothing.
//
// Objects from below feature level 4 have neither list. A leader then uses the retention with which it
// started itself, unless the delay is older than that start: a user may have shortened the retention in between.

// retention is a stored rule. A negative limit is none. Topic is zero for the default.
type retention struct {
	Topic         meta.TopicID
	Millis, Bytes int64
	ByRecord      bool
}

func retentionOf(topic meta.TopicID, c meta.TopicConfig) retention {
	if !c.Delete || c.DeleteHeld {
		return retention{Topic: topic, Millis: -1, Bytes: -1}
	}
	return retention{topic, c.Keep().RetentionMillis, c.RetentionBytes, c.RetentionByRecord}
}

func (r retention) shorterThan(other retention) bool {
	below := func(a, b int64) bool { return a >= 0 && (b < 0 || a < b) }
	return below(r.Millis, other.Millis) || below(r.Bytes, other.Bytes) || r.ByRecord && !other.ByRecord
}

// StartRetention is the retention with which a broker started.
type StartRetention struct {
	defaults retention
	topics   []retention // the tiered ones that have a limit
}

// RetentionAt returns the retention of the image's topics. config gives a topic's effective settings.
func RetentionAt(image *meta.Image, config func(*meta.Topic) meta.TopicConfig) StartRetention {
	start := StartRetention{defaults: retentionOf(meta.TopicID{}, config(new(meta.Topic)))}
	for topic := range image.Topics() {
		if !topic.Tiered() {
			continue
		}
		if r := retentionOf(topic.ID, config(topic)); r.Millis >= 0 || r.Bytes >= 0 {
			start.topics = append(start.topics, r)
		}
	}
	return start
}

// placedSinceStart reports whether a delay with that end is known to be no older than Options.StartRetention.
func (t *Tier) placedSinceStart(untilMillis int64) bool {
	return untilMillis != endless && untilMillis-deletionDelay.Milliseconds() >= t.startMillis
}

func (t *Tier) claimFrame(key string) []byte {
	return sealFrame(key, appendList(newFrameOf(retentionVersion), []retention{retentionOf(meta.TopicID{}, t.options.DefaultConfig())}))
}

// ordinaryRetention returns the list for a new delay. REQUIRES: the store still has the claim from before the start.
func (t *Tier) ordinaryRetention(ctx context.Context) ([]retention, error) {
	start, s := t.options.StartRetention, t.options.Image().RemoteStore()
	if !s.Claimed() || len(start.topics) == 0 {
		return start.topics, nil
	}
	r := t.downloadFrame(ctx, t.claimKey(s.Claim), 0, int64(frameBytes+countBytes+binary.Size(retention{})))
	before := readList[retention](r)
	if r.err != nil && !isDamage(r.err) { // a claim of version 1 is too short
		return nil, r.err
	}
	if slices.ContainsFunc(before, start.defaults.shorterThan) {
		return nil, nil
	}
	return start.topics, nil
}

// expiredBy returns the offset below which the delay lets the segments expire. after is the size of the rest of the log.
func (r *round) expiredBy(d delay, segments catalogue, after int64) int64 {
	at := slices.IndexFunc(d.retention, func(k retention) bool { return k.Topic == r.Topic.ID })
	if at < 0 {
		return 0
	}
	k := d.retention[at]
	return expiredBelow(plan.Retain{
		NowMillis: r.options.expiryMillis(), HighWatermark: math.MaxInt64, Delete: true, LogBytes: segments.bytes() + after,
		RetentionMillis: k.Millis, RetentionBytes: k.Bytes, ByRecord: k.ByRecord,
	}, segments, lastAppendMillis(&r.status))
}

// deleteExpired deletes the segments that have just left the catalogue, except for those that are held.
func (r *round) deleteExpired(ctx context.Context, expired catalogue) error {
	if len(expired) == 0 {
		return nil
	}
	h, err := r.loadHolds(ctx)
	if err != nil || h.damage != nil {
		return err
	}
	sealed, otherBytes := localOnly(&r.status, r.remote)
	ends := make([]int64, len(h.delays))
	for i, d := range h.delays {
		ends[i] = r.expiredBy(d, slices.Concat(expired, r.segments), sealed.bytes()+otherBytes)
	}
	var objects []objstore.Object
	for _, s := range expired {
		id, object := segmentID(r.remote, s), objstore.Object{Key: r.segmentKey(r.remote, s)}
		held := h.covers(id)
		for i, d := range h.delays {
			held = held || d.covers(id) && s.Next > ends[i]
		}
		if held {
			r.noteKept(h, object)
		} else {
			objects = append(objects, object)
		}
	}
	return r.deleteAll(ctx, objects)
}

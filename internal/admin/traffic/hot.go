package traffic

import (
	"cmp"
	"context"
	"hash/maphash"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	hotRatio    = 1.5
	keysShown   = 3
	keyBytesMax = 256
)

// Skew lists the busiest partitions of a topic, busiest first.
type Skew struct {
	Topic      string      `json:"topic"`
	Records    int64       `json:"records"`
	Partitions []Partition `json:"partitions"`
}

// Partition is one partition's part of the traffic.
type Partition struct {
	Partition int32   `json:"partition"`
	Records   int64   `json:"records"`
	Ratio     float64 `json:"ratio_to_average"`
	Hot       bool    `json:"hot"`
	Sampled   int     `json:"sampled"`
	Keys      []Key   `json:"keys"`
}

// Key is a frequent key. Long keys are shortened and binary keys quoted.
type Key struct {
	Key     string `json:"key"`
	Records int    `json:"records"`
}

// Skew ranks a topic's partitions and counts the keys of the newest records in the top ones.
func (o Observer) Skew(ctx context.Context, topic string, top int, sample int64) (Skew, error) {
	spans, total, err := o.spans(ctx, topic)
	skew := Skew{Topic: topic, Records: total, Partitions: []Partition{}}
	if err != nil || total == 0 {
		return skew, err
	}
	average := float64(total) / float64(len(spans))
	slices.SortFunc(spans, func(a, b span) int {
		return cmp.Or(cmp.Compare(b.records(), a.records()), cmp.Compare(a.partition, b.partition))
	})
	spans = spans[:min(top, len(spans))]
	counts, newest := map[int32]*keyCounts{}, slices.Clone(spans)
	for i, s := range spans {
		counts[s.partition] = &keyCounts{seed: maphash.MakeSeed(), keys: map[uint64]Key{}}
		newest[i].start = max(s.start, s.end-sample)
	}
	err = o.read(ctx, topic, newest, func(r *kgo.Record) { counts[r.Partition].add(r.Key) })
	for _, s := range spans {
		ratio, c := float64(s.records())/average, counts[s.partition]
		skew.Partitions = append(skew.Partitions, Partition{s.partition, s.records(), ratio, ratio >= hotRatio, c.sampled, c.heaviest()})
	}
	return skew, err
}

// keyCounts counts by hash, so that memory does not depend on key size.
type keyCounts struct {
	seed    maphash.Seed
	keys    map[uint64]Key
	sampled int
}

func (c *keyCounts) add(key []byte) {
	if c.sampled++; key == nil {
		return
	}
	hash, text := maphash.Bytes(c.seed, key), string(key[:min(len(key), keyBytesMax)])
	if !utf8.ValidString(text) {
		text = strconv.Quote(text)
	}
	c.keys[hash] = Key{text, c.keys[hash].Records + 1}
}

func (c *keyCounts) heaviest() []Key {
	keys := slices.AppendSeq([]Key{}, maps.Values(c.keys))
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Or(b.Records-a.Records, cmp.Compare(a.Key, b.Key)) })
	return keys[:min(len(keys), keysShown)]
}

package traffic

import (
	"context"
	"strconv"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/skew"
)

const keysShown = 3

// Skew lists the busiest partitions of a topic, busiest first.
type Skew struct {
	Topic      string      `json:"topic"`
	Records    int64       `json:"records"`
	Partitions []Partition `json:"partitions"`
}

// Partition is one partition's part of the traffic.
type Partition struct {
	*skew.Sample
	Records int64 `json:"records"`
	Keys    []Key `json:"keys"`
}

// Key is a frequent key. Long keys are shortened and binary keys quoted.
type Key struct {
	Key     string `json:"key"`
	Records int    `json:"records"`
}

// Skew ranks a topic's partitions and counts the keys of the newest records in the top ones.
func (o Observer) Skew(ctx context.Context, topic string, top int, sample int64) (Skew, error) {
	spans, total, err := o.spans(ctx, topic)
	result := Skew{Topic: topic, Records: total, Partitions: []Partition{}}
	if err != nil || total == 0 {
		return result, err
	}
	weights, samples := make([]float64, len(spans)), map[int32]*skew.Sample{}
	for _, s := range spans {
		weights[s.partition] = float64(s.records())
	}
	for _, p := range skew.Rank(weights, top) {
		samples[p.Partition], result.Partitions = &p, append(result.Partitions, Partition{&p, int64(weights[p.Partition]), []Key{}})
	}
	var newest []span
	for _, s := range spans {
		if s.start = max(s.start, s.end-sample); samples[s.partition] != nil {
			newest = append(newest, s)
		}
	}
	err = o.read(ctx, topic, newest, func(r *kgo.Record) { samples[r.Partition].Add(skew.KeyOf(r.Key)) })
	for i, p := range result.Partitions {
		p.Heaviest(keysShown, func(key skew.Key, records int) {
			if !utf8.ValidString(key.Start) {
				key.Start = strconv.Quote(key.Start)
			}
			result.Partitions[i].Keys = append(result.Partitions[i].Keys, Key{key.Start, records})
		})
	}
	return result, err
}

package console

import (
	"cmp"
	"slices"

	"ringlog/admin/clusterview"
	"ringlog/admin/search"
	"ringlog/admin/skew"
	"ringlog/meta"
)

const (
	hotPartitionsMax = 6
	hotKeysMax       = 5
	hotSampleRecords = 1000
)

type hotKeys struct {
	Topic string `json:"topic"`
	// Idle says that partitions are ranked by their stored records, because none receives any now.
	Idle       bool           `json:"idle"`
	Partitions []hotPartition `json:"partitions"`
}

type hotPartition struct {
	skew.Sample
	Keys  []hotKey `json:"keys"`
	Error string   `json:"error,omitempty"`
}

type hotKey struct {
	Key     shown   `json:"key"`
	Records int     `json:"records"`
	Share   float64 `json:"share"`
}

// hotKeys counts the keys of the newest records in the busiest partitions.
func (c *Console) hotKeys(r *request) (*hotKeys, error) {
	topic, err := c.requireTopic(r, meta.OpRead)
	if err != nil {
		return nil, err
	}
	logs, missing := c.View.Partitions(r.ctx, topic.Name)
	r.note(missing)
	h := &hotKeys{Topic: topic.Name, Idle: !slices.ContainsFunc(logs, func(p clusterview.Partition) bool { return p.RecordsIn > 0 }), Partitions: []hotPartition{}}
	weights := make([]float64, len(topic.Partitions))
	for i, p := range logs[:min(len(logs), len(weights))] {
		if weights[i] = p.RecordsIn; h.Idle {
			weights[i] = float64(p.End - p.Start)
		}
	}
	scan := scanRequest{Backward: true, Limit: hotSampleRecords, KeyBytes: skew.KeyBytesMax, Budget: scanBytesMax}
	for _, p := range skew.Rank(weights, hotPartitionsMax) {
		if p.Ratio > 0 {
			h.Partitions, scan.Parts = append(h.Partitions, hotPartition{p, []hotKey{}, ""}), append(scan.Parts, scanPart{Partition: p.Partition, At: unplaced})
		}
	}
	results, err := c.scan(r, topic.Topic, scan)
	for i, result := range results {
		p := &h.Partitions[i]
		p.Error = result.Error
		for _, found := range result.Records {
			if p.Error = cmp.Or(p.Error, found.Error); found.Error == "" {
				p.Add(skew.Key{Start: string(found.Key.Data), Size: found.Key.Size, Digest: found.KeyDigest})
			}
		}
		p.Heaviest(hotKeysMax, func(key skew.Key, records int) {
			p.Keys = append(p.Keys, hotKey{show(excerpt{[]byte(key.Start), key.Size}, search.Auto, skew.KeyBytesMax, false), records, float64(records) / float64(p.Sampled)})
		})
	}
	return h, err
}

package console

import (
	"cmp"
	"slices"

	"ringlog/internal/admin/clusterview"
	"ringlog/meta"
)

const (
	hotPartitionsMax = 6
	hotKeysMax       = 5
	hotSampleRecords = 1000
	hotKeyBytesMax   = 256
)

type hotKeys struct {
	Topic string `json:"topic"`
	// Idle says that partitions are ranked by their stored records, because none receives any now.
	Idle       bool           `json:"idle"`
	Partitions []hotPartition `json:"partitions"`
}

type hotPartition struct {
	Partition int32    `json:"partition"`
	Ratio     float64  `json:"ratio_to_average"`
	Sampled   int      `json:"sampled"`
	Keys      []hotKey `json:"keys"`
	Error     string   `json:"error,omitempty"`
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
	weight := func(p clusterview.Partition) float64 {
		if h.Idle {
			return float64(p.End - p.Start)
		}
		return p.RecordsIn
	}
	logs = slices.DeleteFunc(slices.Clone(logs), func(p clusterview.Partition) bool { return weight(p) <= 0 || int(p.Partition) >= len(topic.Partitions) })
	slices.SortStableFunc(logs, func(a, b clusterview.Partition) int { return cmp.Compare(weight(b), weight(a)) })
	scan, total := scanRequest{Backward: true, Limit: hotSampleRecords, KeyBytes: hotKeyBytesMax, Budget: scanBytesMax}, 0.0
	for i, p := range logs {
		if total += weight(p); i < hotPartitionsMax {
			scan.Parts = append(scan.Parts, scanPart{Partition: p.Partition, At: unplaced})
		}
	}
	results, err := c.scan(r, topic.Topic, scan)
	for i, result := range results {
		h.Partitions = append(h.Partitions, hotPartition{
			Partition: result.Partition, Ratio: weight(logs[i]) * float64(len(topic.Partitions)) / total, Sampled: len(result.Records), Keys: countKeys(result.Records), Error: result.Error,
		})
	}
	return h, err
}

// countKeys returns the most frequent keys. Long keys count as equal if their size and their beginning are.
func countKeys(records []scannedRecord) []hotKey {
	type identity struct {
		start string
		size  int
	}
	keys, places := []hotKey{}, map[identity]int{}
	for i := range records {
		key := records[i].Key
		id := identity{string(key.Data), key.Size}
		if _, known := places[id]; !known {
			places[id], keys = len(keys), append(keys, hotKey{Key: show(key, formatAuto, hotKeyBytesMax, false)})
		}
		counted := &keys[places[id]]
		counted.Records++
		counted.Share = float64(counted.Records) / float64(len(records))
	}
	slices.SortStableFunc(keys, func(a, b hotKey) int { return b.Records - a.Records })
	return keys[:min(len(keys), hotKeysMax)]
}

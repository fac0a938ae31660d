// Package skew finds the partitions of a topic that get more than their share, and the keys that cause it.
// The command line, the console and the admin API supply the figures and records.
//
// This package is implementation, and can change in any release.
package skew

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
)

const (
	// KeyBytesMax is how much of a key is kept.
	KeyBytesMax = 256
	// hotRatio is how many times the average a hot partition receives.
	hotRatio = 1.5
	// A topic gets advice from batchesPerSecondBusy on.
	batchesPerSecondBusy = 100
	recordsPerBatchFew   = 10
)

// Sample is one partition's part of the traffic, with a sample of its keys.
type Sample struct {
	Partition int32   `json:"partition"`
	Ratio     float64 `json:"ratio_to_average"`
	Hot       bool    `json:"hot"`
	Sampled   int     `json:"sampled"`
	counts    map[Key]int
}

// Rank returns up to top partitions, busiest first, or none if all are idle. weights has the traffic of every partition.
func Rank(weights []float64, top int) (ranked []Sample) {
	total := 0.0
	for _, weight := range weights {
		total += weight
	}
	for i, weight := range weights {
		if ratio := weight * float64(len(weights)) / total; total > 0 {
			ranked = append(ranked, Sample{Partition: int32(i), Ratio: ratio, Hot: ratio >= hotRatio})
		}
	}
	slices.SortStableFunc(ranked, func(a, b Sample) int { return cmp.Compare(b.Ratio, a.Ratio) })
	return ranked[:min(top, len(ranked))]
}

// Key identifies a key by its first KeyBytesMax bytes, its size and its Digest. A null key has size -1.
type Key struct {
	Start  string
	Size   int
	Digest uint64
}

var seed = maphash.MakeSeed()

// Digest tells apart long keys that begin alike, within one process. It is 0 for the others.
func Digest(key []byte) uint64 {
	if len(key) <= KeyBytesMax {
		return 0
	}
	return maphash.Bytes(seed, key)
}

// KeyOf identifies a key.
func KeyOf(key []byte) Key {
	if key == nil {
		return Key{Size: -1}
	}
	return Key{string(key[:min(len(key), KeyBytesMax)]), len(key), Digest(key)}
}

// Add samples a record. A null key does not choose the partition, so it is never a hot key.
func (p *Sample) Add(key Key) {
	if p.counts == nil {
		p.counts = map[Key]int{}
	}
	if p.Sampled++; key.Size >= 0 {
		p.counts[key]++
	}
}

// Heaviest visits up to limit keys, the most frequent first.
func (p *Sample) Heaviest(limit int, visit func(key Key, records int)) {
	keys := slices.SortedFunc(maps.Keys(p.counts), func(a, b Key) int { return cmp.Or(p.counts[b]-p.counts[a], cmp.Compare(a.Start, b.Start)) })
	for _, key := range keys[:min(limit, len(keys))] {
		visit(key, p.counts[key])
	}
}

// Advice says what would serve a busy topic better, or returns "".
func Advice(batchesPerSecond, recordsPerBatch float64, busiest int32, busiestRatio float64) string {
	if batchesPerSecond < batchesPerSecondBusy {
		return ""
	}
	var words []string
	if recordsPerBatch < recordsPerBatchFew {
		words = append(words, fmt.Sprintf("batches have %.1f records: let producers wait for more (linger.ms, batch.size), or send to fewer partitions at a time", recordsPerBatch))
	}
	if busiestRatio >= hotRatio {
		words = append(words, fmt.Sprintf("partition %d receives %.1f times the average: look for a key that is far more common than others", busiest, busiestRatio))
	}
	return strings.Join(words, "; ")
}

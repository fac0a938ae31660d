package kafka

import (
	"iter"

	"ringlog/frontend/kafka/fetchsession"
)

// distinct yields the first entry of each key, in order, and whether the key occurs again.
func distinct[E any, K comparable](entries []E, keyOf func(*E) K) iter.Seq2[*E, bool] {
	return func(yield func(*E, bool) bool) {
		counts := make(map[K]int)
		for i := range entries {
			counts[keyOf(&entries[i])]++
		}
		for i := range entries {
			key := keyOf(&entries[i])
			if count := counts[key]; count > 0 && !yield(&entries[i], count > 1) {
				return
			}
			delete(counts, key)
		}
	}
}

// mergeDuplicates leaves one part for each partition. As in Kafka, the last entry for a partition
// applies, at the position of the first.
func (c *fetchCall) mergeDuplicates() {
	all := c.fetch.Parts
	if len(all) < 2 {
		return
	}
	if c.places == nil {
		c.places = make(map[fetchsession.Partition]int)
	}
	parts, topics := all[:0], c.topics[:0]
	for _, span := range c.topics {
		start := len(parts)
		for _, part := range all[span.start:span.end] {
			key := fetchsession.Partition{TopicID: span.id, Topic: span.name, Number: part.Partition}
			if at, seen := c.places[key]; seen {
				parts[at] = part
			} else {
				c.places[key], parts = len(parts), append(parts, part)
			}
		}
		if len(parts) > start || span.start == span.end {
			span.start, span.end = start, len(parts)
			topics = append(topics, span)
		}
	}
	clear(all[len(parts):])
	clear(c.topics[len(topics):])
	c.fetch.Parts, c.topics = parts, topics
	if clear(c.places); len(parts) > topicsPooledMax {
		c.places = nil
	}
}

package kafka

import (
	"slices"

	"ringlog/frontend/kafka/fetchsession"
)

// merged returns the first entry of each key, in order, and calls merge for every later one.
func merged[E any, K comparable](entries []E, keyOf func(*E) K, merge func(first, again *E)) (distinct []*E) {
	firsts := make(map[K]*E)
	for i := range entries {
		entry := &entries[i]
		key := keyOf(entry)
		if first, seen := firsts[key]; seen {
			merge(first, entry)
		} else {
			firsts[key], distinct = entry, append(distinct, entry)
		}
	}
	return distinct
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

// distinct removes repeated ids in place, and keeps the order.
func distinct(ids []string) []string {
	seen := make(map[string]bool)
	return slices.DeleteFunc(ids, func(id string) bool {
		repeated := seen[id]
		seen[id] = true
		return repeated
	})
}

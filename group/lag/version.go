package lag

import (
	"slices"
	"strings"
	"time"
)

// Version stands for all that a group's observations in one topic depend on, except the time. The zero value is unknown.
type Version struct {
	// State is a hash of the committed offsets and of the logs' bounds, sizes and retention.
	State uint64
	// Evictions changes when any of the leaders drops records from memory.
	Evictions uint64
}

// Unchanged reports whether the monitor has complete observations of a group in a topic at the given version.
func (m *Monitor) Unchanged(group, topic string, id [16]byte, v Version) bool {
	at, found := slices.BinarySearchFunc(m.groups, group, func(g *watchedGroup, id string) int { return strings.Compare(g.id, id) })
	if !found || v.State == 0 {
		return false
	}
	topics := m.groups[at].topics
	if at, found = slices.BinarySearchFunc(topics, topic, func(t *watchedTopic, name string) int { return strings.Compare(t.topic, name) }); !found {
		return false
	}
	t := topics[at]
	return t.id == id && t.version.State == v.State && (!t.inMemory || t.version.Evictions == v.Evictions)
}

// noteVersion keeps the version of a look, unless a read has failed and must be tried again.
func (t *watchedTopic) noteVersion(seen *TopicLook) {
	complete := seen.Unobserved == 0
	t.version, t.inMemory = Version{}, false
	for i := range seen.Partitions {
		if o := &seen.Partitions[i].Observation; o.records() > 0 {
			complete = complete && o.FromDisk != nil && (!o.NextTimestamp.IsZero() || o.Markers == MarkersMax)
			t.inMemory = t.inMemory || o.FromDisk != nil && !*o.FromDisk
		}
	}
	if complete {
		t.version = seen.Version
	}
}

// repeat takes the last observations again.
func (t *watchedTopic) repeat(now time.Time, hasMembers bool) {
	for i := range t.partitions {
		p := &t.partitions[i]
		seen := PartitionLook{Partition: p.partition, Observation: p.last}
		seen.At = now
		p.take(&seen, hasMembers)
	}
}

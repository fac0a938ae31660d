// Package streams derives the tasks and internal topics of a Kafka Streams topology and assigns the tasks to the
// members of a streams group (KIP-1071). It is pure: equal inputs give equal results.
//
// This package is implementation, and can change in any release.
package streams

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// Limits on a topology. They bound the memory and time that one group takes from its coordinator.
const (
	maxSubtopologies = 2048
	// maxTopologyBytes limits Topology.Size.
	maxTopologyBytes = 512 << 10
	// maxTasks limits the active tasks of all subtopologies together.
	maxTasks = 1 << 16

	maxNameBytes = 249
)

// ErrSourceRegex is reported as INVALID_REQUEST, as in Kafka. Every other error of this package is reported as
// STREAMS_INVALID_TOPOLOGY.
var ErrSourceRegex = errors.New("source topic patterns are unsupported with group.protocol=streams")

// Topology is the topology that a member sends when it joins.
type Topology struct {
	Epoch         int32
	Subtopologies []Subtopology
}

// Subtopology is a part of a topology that runs as one task per input partition.
type Subtopology struct {
	ID                      string
	SourceTopics            []string
	SourceTopicRegex        []string
	StateChangelogTopics    []TopicInfo
	RepartitionSinkTopics   []string
	RepartitionSourceTopics []TopicInfo
	CopartitionGroups       []CopartitionGroup
}

// TopicInfo describes an internal topic. Zero partitions means a derived count; a zero factor means the default.
type TopicInfo struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Configs           []KeyValue
}

// KeyValue is a topic setting or a client tag.
type KeyValue struct{ Key, Value string }

// CopartitionGroup lists topics that need equal partition counts, as indexes into the lists of its subtopology.
type CopartitionGroup struct {
	SourceTopics            []int16
	SourceTopicRegex        []int16
	RepartitionSourceTopics []int16
}

// Inputs returns the source topics followed by the repartition source topics.
func (s Subtopology) Inputs() []string {
	names := slices.Clone(s.SourceTopics)
	for _, topic := range s.RepartitionSourceTopics {
		names = append(names, topic.Name)
	}
	return names
}

func (s Subtopology) internalTopics() []TopicInfo {
	return slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics)
}

// Topics returns every topic that the topology names, sorted and without duplicates.
func (t Topology) Topics() []string {
	var names []string
	for _, s := range t.Subtopologies {
		names = append(append(names, s.SourceTopics...), s.RepartitionSinkTopics...)
		for _, topic := range s.internalTopics() {
			names = append(names, topic.Name)
		}
	}
	return sortedSet(names)
}

// Inputs returns the topics that the group consumes and commits offsets for, sorted and without duplicates.
func (t Topology) Inputs() []string {
	var names []string
	for _, s := range t.Subtopologies {
		names = append(names, s.Inputs()...)
	}
	return sortedSet(names)
}

// Size estimates the encoded size in bytes, with four bytes for each length and number.
func (t Topology) Size() int {
	size := 8
	for _, s := range t.Subtopologies {
		size += 28 + len(s.ID)
		for _, name := range slices.Concat(s.SourceTopics, s.SourceTopicRegex, s.RepartitionSinkTopics) {
			size += 4 + len(name)
		}
		for _, topic := range s.internalTopics() {
			size += 16 + len(topic.Name)
			for _, c := range topic.Configs {
				size += 8 + len(c.Key) + len(c.Value)
			}
		}
		for _, g := range s.CopartitionGroups {
			size += 4 * (3 + len(g.SourceTopics) + len(g.SourceTopicRegex) + len(g.RepartitionSourceTopics))
		}
	}
	return size
}

// Validate checks the structure and the limits. The caller checks that topic names are legal and authorized.
func (t Topology) Validate() error {
	if n := len(t.Subtopologies); n > maxSubtopologies {
		return fmt.Errorf("topology has %d subtopologies; the limit is %d", n, maxSubtopologies)
	}
	if n := t.Size(); n > maxTopologyBytes {
		return fmt.Errorf("topology takes %d bytes; the limit is %d", n, maxTopologyBytes)
	}
	for _, name := range t.Topics() {
		if len(name) > maxNameBytes {
			return fmt.Errorf("topic name is longer than %d bytes", maxNameBytes)
		}
	}
	seen := map[string]bool{}
	for _, s := range t.Subtopologies {
		if len(s.ID) > maxNameBytes {
			return fmt.Errorf("subtopology id is longer than %d bytes", maxNameBytes)
		}
		if seen[s.ID] {
			return fmt.Errorf("subtopology %q is listed twice", s.ID)
		}
		seen[s.ID] = true
		if err := s.validate(); err != nil {
			return fmt.Errorf("subtopology %q: %w", s.ID, err)
		}
	}
	return nil
}

func (s Subtopology) validate() error {
	if len(s.SourceTopicRegex) > 0 {
		return ErrSourceRegex
	}
	if len(s.SourceTopics)+len(s.RepartitionSourceTopics) == 0 {
		return errors.New("no source topic")
	}
	for _, topic := range s.StateChangelogTopics {
		if topic.Partitions != 0 {
			return fmt.Errorf("changelog topic %q must not set a partition count", topic.Name)
		}
	}
	for _, topic := range s.RepartitionSourceTopics {
		if topic.Partitions < 0 || topic.Partitions > maxTasks {
			return fmt.Errorf("repartition topic %q has invalid partition count %d", topic.Name, topic.Partitions)
		}
	}
	for _, g := range s.CopartitionGroups {
		if len(g.SourceTopicRegex) > 0 || outOfRange(g.SourceTopics, len(s.SourceTopics)) ||
			outOfRange(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return errors.New("copartition group has a topic index out of range")
		}
	}
	return nil
}

func outOfRange(indexes []int16, length int) bool {
	return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= length })
}

// Equal compares epochs and subtopologies. It ignores the order of subtopologies and of topic settings.
func (t Topology) Equal(other Topology) bool {
	return reflect.DeepEqual(t.canonical(), other.canonical())
}

// canonical returns a deep copy with sorted subtopologies and settings, in which every empty list is nil.
func (t Topology) canonical() Topology {
	out := Topology{Epoch: t.Epoch}
	for _, s := range t.Subtopologies {
		var groups []CopartitionGroup
		for _, g := range s.CopartitionGroups {
			groups = append(groups, CopartitionGroup{sortedSet(g.SourceTopics), sortedSet(g.SourceTopicRegex), sortedSet(g.RepartitionSourceTopics)})
		}
		out.Subtopologies = append(out.Subtopologies, Subtopology{
			ID:                      s.ID,
			SourceTopics:            append([]string(nil), s.SourceTopics...),
			SourceTopicRegex:        append([]string(nil), s.SourceTopicRegex...),
			StateChangelogTopics:    canonicalTopics(s.StateChangelogTopics),
			RepartitionSinkTopics:   sortedSet(s.RepartitionSinkTopics),
			RepartitionSourceTopics: canonicalTopics(s.RepartitionSourceTopics),
			CopartitionGroups:       groups,
		})
	}
	slices.SortFunc(out.Subtopologies, func(a, b Subtopology) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

func canonicalTopics(topics []TopicInfo) (out []TopicInfo) {
	for _, topic := range topics {
		topic.Configs = slices.SortedStableFunc(slices.Values(topic.Configs), func(a, b KeyValue) int { return cmp.Compare(a.Key, b.Key) })
		out = append(out, topic)
	}
	return out
}

func sortedSet[T cmp.Ordered](values []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(values)))
}

package streams

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// StatusCode is a status code of the StreamsGroupHeartbeat response.
type StatusCode int8

// The status codes, with Kafka's values.
const (
	StaleTopology StatusCode = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// Status is a condition that the coordinator reports to members.
type Status struct {
	Code   StatusCode
	Detail string
}

// Resolved is a topology applied to the topics that exist.
type Resolved struct {
	// Status says why tasks cannot be assigned. It is nil if they can.
	Status *Status
	// Subtopologies is sorted by id. It is nil if source topics are missing or topics are partitioned incorrectly.
	Subtopologies []ResolvedSubtopology
	// Create lists the missing internal topics with their partition counts.
	Create []TopicInfo
}

// ResolvedSubtopology is a subtopology whose internal topics all have a partition count.
type ResolvedSubtopology struct {
	Subtopology
	Tasks int32
}

// Ready reports whether tasks can be assigned.
func (r Resolved) Ready() bool { return r.Status == nil }

// Find returns the subtopology with the given id.
func (r Resolved) Find(id string) (ResolvedSubtopology, bool) {
	i, found := r.index(id)
	if !found {
		return ResolvedSubtopology{}, false
	}
	return r.Subtopologies[i], true
}

// Has reports whether the task exists.
func (r Resolved) Has(task Task) bool {
	i, found := r.index(task.Subtopology)
	return found && task.Partition >= 0 && task.Partition < r.Subtopologies[i].Tasks
}

func (r Resolved) index(id string) (int, bool) {
	return slices.BinarySearchFunc(r.Subtopologies, id, func(s ResolvedSubtopology, id string) int { return cmp.Compare(s.ID, id) })
}

// Resolve validates t and derives its task counts and internal topics. partitions returns the partition count of a
// topic, or 0 if the topic does not exist. With an error, the result has no tasks and its status repeats the error.
func Resolve(t Topology, partitions func(topic string) int32) (Resolved, error) {
	if err := t.Validate(); err != nil {
		return mispartitioned(err), err
	}
	subs := t.canonical().Subtopologies
	counts := partitionCounts{}
	var missing []string
	for _, s := range subs {
		for _, name := range s.SourceTopics {
			if counts[name] = partitions(name); counts[name] <= 0 {
				missing = append(missing, name)
			}
		}
	}
	if len(missing) > 0 {
		return Resolved{Status: &Status{MissingSourceTopics, "missing source topics: " + summarize(missing)}}, nil
	}
	sources := maps.Clone(counts)
	if err := counts.deriveRepartitions(subs); err != nil {
		return mispartitioned(err), err
	}
	counts.keepExisting(subs, sources, partitions)
	for _, s := range subs {
		for _, g := range s.CopartitionGroups {
			if err := counts.copartition(s, g); err != nil {
				return mispartitioned(err), nil
			}
		}
	}
	var r Resolved
	var total int64
	for _, s := range subs {
		tasks := counts.largest(s.Inputs())
		total += int64(tasks)
		r.Subtopologies = append(r.Subtopologies, ResolvedSubtopology{s, tasks})
	}
	if total > maxTasks {
		return mispartitioned(fmt.Errorf("topology has %d tasks; the limit is %d", total, maxTasks)), nil
	}
	for _, s := range r.Subtopologies {
		for _, topic := range s.StateChangelogTopics {
			if sources[topic.Name] == 0 { // an optimized table uses its source as its changelog
				counts[topic.Name] = max(counts[topic.Name], s.Tasks)
			}
		}
	}
	return r.withInternalTopics(counts, partitions), nil
}

// withInternalTopics fills in the partition counts of internal topics and compares them with the existing topics.
func (r Resolved) withInternalTopics(counts partitionCounts, partitions func(string) int32) Resolved {
	var missing []string
	listed := map[string]bool{}
	for _, s := range r.Subtopologies {
		for _, topics := range [][]TopicInfo{s.RepartitionSourceTopics, s.StateChangelogTopics} {
			for i := range topics {
				topic := &topics[i]
				topic.Partitions = counts[topic.Name]
				switch actual := partitions(topic.Name); {
				case actual > 0 && actual != topic.Partitions:
					return mispartitioned(fmt.Errorf("internal topic %s has %d partitions but needs %d", topic.Name, actual, topic.Partitions))
				case actual <= 0 && !listed[topic.Name]:
					listed[topic.Name] = true
					missing = append(missing, topic.Name)
					r.Create = append(r.Create, *topic)
				}
			}
		}
	}
	if len(missing) > 0 {
		r.Status = &Status{MissingInternalTopics, "missing internal topics: " + summarize(missing)}
	}
	return r
}

func mispartitioned(cause error) Resolved {
	return Resolved{Status: &Status{IncorrectlyPartitionedTopics, cause.Error()}}
}

// summarize keeps a status short, because every heartbeat response repeats it.
func summarize(names []string) string {
	const shown = 5
	if names = sortedSet(names); len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// partitionCounts holds the actual counts of source topics and the required counts of internal topics.
type partitionCounts map[string]int32

func (c partitionCounts) largest(topics []string) (count int32) {
	for _, name := range topics {
		count = max(count, c[name])
	}
	return count
}

// deriveRepartitions gives each repartition topic without a fixed count the largest count upstream of it.
// Propagating the largest counts first visits every subtopology once, even in a topology with cycles.
func (c partitionCounts) deriveRepartitions(subs []Subtopology) error {
	readers := map[string][]int{}
	for i, s := range subs {
		for _, topic := range s.RepartitionSourceTopics {
			readers[topic.Name] = append(readers[topic.Name], i)
			c[topic.Name] = max(c[topic.Name], topic.Partitions)
		}
	}
	known, order := make([]int32, len(subs)), make([]int, len(subs))
	for i, s := range subs {
		known[i], order[i] = c.largest(s.Inputs()), i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(known[b], known[a]) })
	visited := make([]bool, len(subs))
	for _, origin := range order {
		for queue := []int{origin}; known[origin] > 0 && len(queue) > 0; queue = queue[1:] {
			if visited[queue[0]] {
				continue
			}
			visited[queue[0]] = true
			for _, sink := range subs[queue[0]].RepartitionSinkTopics {
				if c[sink] == 0 {
					c[sink] = known[origin]
					queue = append(queue, readers[sink]...)
				}
			}
		}
	}
	for _, s := range subs {
		for _, topic := range s.RepartitionSourceTopics {
			if c[topic.Name] == 0 {
				return fmt.Errorf("cannot derive the partition count of repartition topic %q: no source topic feeds it", topic.Name)
			}
		}
	}
	return nil
}

// keepExisting lowers a derived count to the one in use, if another input has that count. Kafka's result depends on
// the order in which it visits subtopologies, and an application that moves here brings its internal topics.
func (c partitionCounts) keepExisting(subs []Subtopology, sources partitionCounts, partitions func(string) int32) {
	derivable := map[int32]bool{}
	for _, count := range c { // any order gives the same set
		derivable[count] = true
	}
	for _, s := range subs {
		var changelog int32 // stands in for a missing repartition topic
		for _, topic := range s.StateChangelogTopics {
			if sources[topic.Name] == 0 {
				changelog = max(changelog, partitions(topic.Name))
			}
		}
		for _, topic := range s.RepartitionSourceTopics {
			if used := cmp.Or(partitions(topic.Name), changelog); topic.Partitions == 0 && used > 0 && derivable[used] {
				c[topic.Name] = min(c[topic.Name], used)
			}
		}
	}
}

// copartition gives the topics of g one count. As in Kafka, a changed count does not propagate downstream.
func (c partitionCounts) copartition(s Subtopology, g CopartitionGroup) error {
	var fixed, derived []string
	for _, i := range g.SourceTopics {
		fixed = append(fixed, s.SourceTopics[i])
	}
	for _, i := range g.RepartitionSourceTopics {
		if topic := s.RepartitionSourceTopics[i]; topic.Partitions > 0 {
			fixed = append(fixed, topic.Name)
		} else {
			derived = append(derived, topic.Name)
		}
	}
	for _, name := range fixed {
		if first := fixed[0]; c[name] != c[first] {
			return fmt.Errorf("copartitioned topics differ: %s has %d partitions and %s has %d", first, c[first], name, c[name])
		}
	}
	count := cmp.Or(c.largest(fixed), c.largest(derived))
	for _, name := range derived {
		c[name] = count
	}
	return nil
}

package streams

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
)

// Task processes one partition of every input topic of a subtopology.
type Task struct {
	Subtopology string
	Partition   int32
}

// String returns the task id as Kafka Streams logs it, such as 0_3.
func (t Task) String() string { return t.Subtopology + "_" + strconv.Itoa(int(t.Partition)) }

// Compare orders tasks by subtopology, then by partition.
func (t Task) Compare(other Task) int {
	return cmp.Or(cmp.Compare(t.Subtopology, other.Subtopology), cmp.Compare(t.Partition, other.Partition))
}

// Tasks is a set of tasks, sorted and without duplicates. No method modifies its operands.
type Tasks []Task

// NewTasks returns the set of the given tasks.
func NewTasks(tasks ...Task) Tasks {
	return slices.Compact(slices.SortedFunc(slices.Values(tasks), Task.Compare))
}

// Has reports whether task is in the set.
func (s Tasks) Has(task Task) bool {
	_, found := slices.BinarySearchFunc(s, task, Task.Compare)
	return found
}

// Equal reports whether both sets hold the same tasks.
func (s Tasks) Equal(other Tasks) bool { return slices.Equal(s, other) }

// Filter returns the tasks for which keep is true.
func (s Tasks) Filter(keep func(Task) bool) (kept Tasks) {
	for _, task := range s {
		if keep(task) {
			kept = append(kept, task)
		}
	}
	return kept
}

// Minus returns the tasks that are not in other.
func (s Tasks) Minus(other Tasks) Tasks { return s.Filter(func(t Task) bool { return !other.Has(t) }) }

// Union returns the tasks that are in either set.
func (s Tasks) Union(other Tasks) Tasks { return NewTasks(slices.Concat(s, other)...) }

// Strings returns the task ids. The result is never nil.
func (s Tasks) Strings() []string {
	ids := make([]string, len(s))
	for i, task := range s {
		ids[i] = task.String()
	}
	return ids
}

// BySubtopology yields each subtopology with its partitions, which is the form that the protocol uses.
func (s Tasks) BySubtopology() iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		var partitions []int32
		for i, task := range s {
			partitions = append(partitions, task.Partition)
			if i+1 == len(s) || s[i+1].Subtopology != task.Subtopology {
				if !yield(task.Subtopology, partitions) {
					return
				}
				partitions = nil
			}
		}
	}
}

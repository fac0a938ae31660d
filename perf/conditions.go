package perf

// A run has one list of conditions. Every output prints that list, and the planner discards what it invalidates.

import "slices"

// Resource is a part of a system that a run measures.
type Resource string

// The resources whose figures a condition can invalidate.
const (
	ResourceDisk    Resource = "disk"
	ResourceCPU     Resource = "cpu"
	ResourceNetwork Resource = "network"
)

// ConditionKind is the stable name of a condition.
type ConditionKind string

// Condition is a fact about a run that changes what its figures mean.
type Condition struct {
	Kind ConditionKind `json:"kind"`
	// Message is a sentence without its final period.
	Message string `json:"message"`
	// Invalidates lists the resources that must not be sized from the run.
	Invalidates []Resource `json:"invalidates,omitempty"`
}

// Conditions are those of one run.
type Conditions []Condition

// Invalidating returns the first condition that invalidates the figures of a resource.
func (list Conditions) Invalidating(resource Resource) (Condition, bool) {
	for _, c := range list {
		if slices.Contains(c.Invalidates, resource) {
			return c, true
		}
	}
	return Condition{}, false
}

package sizing

import (
	"cmp"
	"slices"
)

// Limit is a resource and the brokers that it alone needs, not rounded.
type Limit struct {
	Resource string  `json:"resource"`
	Brokers  float64 `json:"brokers"`
}

// limits returns the resources, scarcest first.
func limits(values map[string]float64) (all []Limit) {
	for _, r := range resources {
		all = append(all, Limit{r.name, values[r.figure]})
	}
	slices.SortStableFunc(all, func(a, b Limit) int { return cmp.Compare(b.Brokers, a.Brokers) })
	return all
}

// nextLimit returns the resource that binds once the binding one is out of the way.
func nextLimit(values map[string]float64) Limit {
	all := limits(values)
	if all[0].Resource == binding(values) {
		return all[1]
	}
	return all[0]
}

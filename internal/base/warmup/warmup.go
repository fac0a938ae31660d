// Package warmup decides when a benchmark has warmed a server enough.
package warmup

import "slices"

// Flat reports whether a warm-up is over: the last two of at least four rates exceed the earlier ones by at most 5 %.
func Flat(rates []float64) bool {
	split := len(rates) - 2
	return split >= 2 && slices.Max(rates[split:]) <= 1.05*slices.Max(rates[:split])
}

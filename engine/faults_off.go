//go:build !planted

package engine

import "ringlog/engine/internal/rule"

const faultsCompiled = false

// faultSwitch has no state in this build, so code that sets one does not compile.
type faultSwitch struct{}

// on is inlined, and the compiler then removes the branches that it guards.
func (faultSwitch) on() bool { return false }

func (*faults) enable(rule.Rule) {}

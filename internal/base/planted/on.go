//go:build planted

package planted

// Active is the bug in effect. Set it only while no product code runs.
var Active Bug

// On reports whether the bug is active.
func (b Bug) On() bool { return b == Active }

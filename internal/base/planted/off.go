//go:build !planted

package planted

// On reports whether the bug is active, which it never is in this build.
func (Bug) On() bool { return false }

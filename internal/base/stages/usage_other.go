//go:build !linux

package stages

// OpenUsage returns a function that reports false: only Linux has these counters for a thread.
func OpenUsage() (read func() (Usage, bool), release func()) {
	return func() (Usage, bool) { return Usage{}, false }, func() {}
}

func updateCPUTime() {}

// CurrentUsage reports false.
func CurrentUsage() (Usage, bool) { return Usage{}, false }

package testenv

import "golang.org/x/sys/unix"

// AvoidHugePages is for the TestMain of a package whose tests touch a few bytes in each of many pools. Zeroing huge pages
// for them takes up to a third of the CPU time. Child processes inherit the setting. Soak runs and benchmarks keep huge pages.
func AvoidHugePages() {
	if quickTests() {
		_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // only a saving
	}
}

//go:build !linux

package testenv

// AvoidHugePages does nothing, because only Linux has transparent huge pages.
func AvoidHugePages() {}

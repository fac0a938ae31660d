//go:build !linux

package wallclock

func kernelSynchronized() bool { return false }

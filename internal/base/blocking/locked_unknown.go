//go:build go1.28

package blocking

// mayBeLockedToThread cannot tell with a release of Go that locked.go does not cover. Calls are then correct, but slower.
func mayBeLockedToThread() bool { return true }

//go:build !linux

package fsinfo

// MediumOf is empty on this system.
func MediumOf(string) Medium { return "" }

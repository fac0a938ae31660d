//go:build !unix

package crashexit

func disableCoreDumps() {}

//go:build !linux

package server

// fileIdentity is empty: this system cannot prove that a file was not restored.
func fileIdentity(string) string { return "" }

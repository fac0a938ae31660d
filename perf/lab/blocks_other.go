//go:build !linux

package lab

func allocatedBytes(string) map[fileID]int64 { return nil }

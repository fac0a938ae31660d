//go:build !linux && !darwin

package main

// pipeWriteBytes is PIPE_BUF, which fits whenever poll reports room.
const pipeWriteBytes = 512

// unreadBytes counts everything that was written as read, because the writer of a pipe cannot ask for its contents.
func unreadBytes(int, bool) (int, error) { return 0, nil }

func unreadIsCleared(bool, int16, error) bool { return false }

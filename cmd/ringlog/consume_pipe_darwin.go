package main

import "golang.org/x/sys/unix"

// pipeWriteBytes is PIPE_BUF, which fits whenever poll reports room.
const pipeWriteBytes = 512

// unreadBytes returns how much of what was written to a pipe is still queued. For a socket that is unknown.
func unreadBytes(fd int, socket bool) (int, error) {
	if socket {
		return 0, nil
	}
	var stat unix.Stat_t
	err := unix.Fstat(fd, &stat)
	return int(stat.Size), err
}

// unreadIsCleared reports whether the reader has exited, which discards the contents of a pipe.
func unreadIsCleared(socket bool, events int16, writeErr error) bool {
	return !socket && (isClosed(events) || writeErr != nil)
}

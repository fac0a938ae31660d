package main

import "golang.org/x/sys/unix"

// pipeWriteBytes is PIPE_BUF, which fits whenever poll reports room.
const pipeWriteBytes = 4096

// unreadBytes returns how much of what was written to fd is still queued.
func unreadBytes(fd int, socket bool) (int, error) {
	request := uint(unix.TIOCINQ) // FIONREAD, which works on both ends of a pipe
	if socket {
		request = unix.SIOCOUTQ
	}
	unread, err := unix.IoctlGetUint32(fd, request)
	return int(unread), err
}

// unreadIsCleared reports whether the reader's exit has discarded bytes that unreadBytes should count. A pipe keeps
// them. A socket discards them and has an error, which a write consumes.
func unreadIsCleared(socket bool, events int16, writeErr error) bool {
	return socket && (events&unix.POLLERR != 0 || writeErr != nil)
}

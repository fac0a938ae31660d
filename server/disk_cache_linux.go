package server

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const canDropCache = true

// dropPages evicts a file from the page cache. The kernel keeps dirty pages, so those are first written back. An error
// from that fails the attempt, and the next one evicts the pages that it concerns.
func dropPages(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	const writeAndWait = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	err = errors.Join(unix.SyncFileRange(int(file.Fd()), 0, 0, writeAndWait), unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
	if err != nil {
		err = &os.PathError{Op: "evict", Path: path, Err: err}
	}
	return errors.Join(err, file.Close())
}

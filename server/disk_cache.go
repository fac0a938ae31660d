package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
)

// probeWrite returns nil if the device of a directory stores a new file, or is merely full.
func probeWrite(dir string) error {
	file, err := os.CreateTemp(dir, ".write-probe-")
	if err == nil {
		removed := os.Remove(file.Name())
		_, err = file.Write(make([]byte, 4096))
		err = errors.Join(removed, err, file.Sync(), file.Close())
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = &fs.PathError{Op: "test " + pathErr.Op, Path: dir, Err: pathErr.Err} // the same text at every attempt
	}
	if datadir.IsFull(err) {
		return nil
	}
	return err
}

// probeFailedFile returns an error if the file that cause names still rejects an fsync, so that a recovery would fail too.
// A success says nothing about what the file holds.
func probeFailedFile(root string, cause error) error {
	failed, ok := errors.AsType[*disk.OperationError](cause)
	if !ok {
		return nil
	}
	file, err := os.Open(filepath.Join(root, strings.TrimSuffix(failed.Path, ".new"))) // it was renamed while it was open
	if err == nil {
		err = errors.Join(file.Sync(), file.Close())
	}
	if errors.Is(err, fs.ErrNotExist) || datadir.IsFull(err) {
		return nil
	}
	return err
}

// dropCache makes the next reads of a disk's files come from the device. After a failed write-back the kernel keeps the
// pages as if they were stored. Staging files are left alone: recovery only copies from them, and they were never fsynced.
func dropCache(root string) error { return dropCacheCounting(root, new(atomic.Int64)) }

func dropCacheCounting(root string, visited *atomic.Int64) error {
	return datadir.Walk(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		visited.Add(1)
		if err == nil && entry.Type().IsRegular() {
			if _, kind, ok := segment.ParseShardName(entry.Name()); !ok || kind != segment.StageKind {
				err = dropPages(filepath.Join(root, path))
			}
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			return nil // the engine cannot read it either
		}
		return err
	})
}

// dropCacheAtStartup keeps recovery from trusting pages that the last run could not store. Only the disk with the
// metadata may hold up the startup if it hangs; any other goes offline and is reopened.
func (d plannedDisk) dropCacheAtStartup() error {
	root := LogsDirectory(d.path)
	if d.metadata {
		return dropCache(root)
	}
	return whileAdvancing(probeTimeout, func(steps *atomic.Int64) error { return dropCacheCounting(root, steps) })
}

// whileAdvancing waits for work as long as it counts a step within each timeout, so a disk with many files is not taken
// for a hung one.
func whileAdvancing(timeout time.Duration, work func(steps *atomic.Int64) error) error {
	var steps atomic.Int64
	done := make(chan error, 1)
	go func() { done <- work(&steps) }()
	for seen := int64(0); ; {
		select {
		case err := <-done:
			return err
		case <-time.After(timeout):
		}
		before := seen
		if seen = steps.Load(); seen == before {
			return fmt.Errorf("the disk has not responded for %v", timeout)
		}
	}
}

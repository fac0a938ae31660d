// Package badblocks finds the blocks of a stopped broker's logs that fail with an I/O error, and replaces them with zeros.
//
// Recovery stops at a read error, because it may be temporary and the block may hold acknowledged records. Once the
// operator has given such blocks up, recovery handles their zeros as it does any corruption. MarkName keeps it from taking
// them for writes that a crash has interrupted.
package badblocks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"ringlog/internal/base/datadir"
	"ringlog/internal/base/fsinfo"
)

// MarkName is an empty file that Zero creates in the directory, and that the next startup removes.
const MarkName = "blocks-zeroed"

const (
	blockBytes = 4096 // unless the sectors are larger
	readBytes  = 1 << 20
	// unreadableBytesMax is more than a broker has in flight at a power cut.
	unreadableBytesMax = 256 << 20
	// Zero reads all blocks again this often, with a pause before each round.
	retries    = 5
	retryPause = time.Second
)

var (
	errFailedDisk   = errors.New("over 256 MiB are unreadable: reconnect or replace the disk")
	errIntermittent = errors.New("a failed read succeeded on a retry, so nothing was changed: check the device's connection, or copy the data to another disk")
)

// Range is a run of unreadable blocks.
type Range struct {
	File   string `json:"file"` // relative to the directory
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"`
}

type scan struct {
	buffer           []byte
	found            []Range
	read, unreadable int64
	progress         func(bytesRead int64)
}

// Find reads every file below dir and changes nothing.
func Find(ctx context.Context, dir string, progress func(bytesRead int64)) ([]Range, error) {
	buffer, err := alignedBuffer()
	if err != nil {
		return nil, err
	}
	defer syscall.Munmap(buffer)
	s := scan{buffer: buffer, found: []Range{}, progress: progress}
	err = datadir.Walk(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		file, size, err := openDirect(filepath.Join(dir, name), os.O_RDONLY)
		if err != nil {
			return err
		}
		defer file.Close()
		return s.readFile(ctx, name, file, size, blockOf(file))
	})
	return s.found, err
}

func (s *scan) readFile(ctx context.Context, name string, file io.ReaderAt, size, block int64) error {
	for from := int64(0); from < size; from += readBytes {
		end := min(from+readBytes, size)
		suspect, err := isUnreadable(file, s.buffer, from, size)
		for at := from; suspect && at < end && err == nil && ctx.Err() == nil; at += block {
			var bad bool
			if bad, err = isUnreadable(file, s.buffer[:block], at, size); bad {
				err = s.add(Range{name, at, min(block, size-at)})
			}
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		s.read += end - from
		s.progress(s.read)
	}
	return nil
}

func (s *scan) add(r Range) error {
	if s.unreadable += r.Bytes; s.unreadable > unreadableBytesMax {
		return errFailedDisk
	}
	if n := len(s.found) - 1; n >= 0 && s.found[n].File == r.File && s.found[n].Offset+s.found[n].Bytes == r.Offset {
		s.found[n].Bytes += r.Bytes
	} else {
		s.found = append(s.found, r)
	}
	return nil
}

// IsReadError reports whether err is how a device or a file system's checksum rejects a block.
func IsReadError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, errMedium) || errors.Is(err, syscall.EILSEQ)
}

func isUnreadable(file io.ReaderAt, buffer []byte, at, size int64) (bool, error) {
	n, err := file.ReadAt(buffer, at)
	switch {
	case at+int64(n) >= size:
		return false, nil
	case IsReadError(err):
		return true, nil
	}
	return false, err
}

// Zero durably overwrites what Find has returned. It changes nothing if any of it can be read by now: on a device that
// fails intermittently, the other blocks may be intact too.
func Zero(ctx context.Context, dir string, ranges []Range) error {
	if len(ranges) == 0 {
		return nil
	}
	buffer, err := alignedBuffer()
	if err != nil {
		return err
	}
	defer syscall.Munmap(buffer)
	for range retries {
		time.Sleep(retryPause)
		for _, r := range ranges {
			if err := confirmRange(ctx, dir, r, buffer); err != nil {
				return fmt.Errorf("%s: %w", r.File, err)
			}
		}
	}
	if err := mark(dir); err != nil {
		return err
	}
	clear(buffer)
	for _, r := range ranges {
		if err := zeroRange(dir, r, buffer); err != nil {
			return fmt.Errorf("cannot overwrite %d bytes at %d: %w", r.Bytes, r.Offset, err)
		}
	}
	return nil
}

// confirmRange returns nil if every block of r is still unreadable.
func confirmRange(ctx context.Context, dir string, r Range, buffer []byte) error {
	file, size, err := openDirect(filepath.Join(dir, r.File), os.O_RDONLY)
	if err != nil {
		return err
	}
	defer file.Close()
	block := blockOf(file)
	for at := r.Offset; at < r.Offset+r.Bytes && ctx.Err() == nil; at += block {
		if bad, err := isUnreadable(file, buffer[:block], at, size); !bad {
			return cmp.Or(err, errIntermittent)
		}
	}
	return ctx.Err()
}

func zeroRange(dir string, r Range, zeros []byte) error {
	file, size, err := openDirect(filepath.Join(dir, r.File), os.O_RDWR)
	if err != nil {
		return err
	}
	block := blockOf(file)
	for at := r.Offset; at < r.Offset+r.Bytes && err == nil; at += block {
		_, err = file.WriteAt(zeros[:block], at)
	}
	return errors.Join(err, file.Truncate(size), file.Sync(), file.Close()) // the last block may have been partial
}

func mark(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, MarkName), nil, 0o644); err != nil {
		return err
	}
	return datadir.Sync(dir)
}

// openDirect avoids the page cache where it can, because there one bad block may fail its neighbors too.
func openDirect(path string, flags int) (file *os.File, size int64, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	if file, err = os.OpenFile(path, flags|directFlag, 0); errors.Is(err, syscall.EINVAL) {
		file, err = os.OpenFile(path, flags, 0)
	}
	return file, info.Size(), err
}

// blockOf returns the unit in which a file is read and overwritten.
func blockOf(file *os.File) int64 { return int64(max(blockBytes, fsinfo.DirectAlignment(file))) }

func alignedBuffer() ([]byte, error) {
	return syscall.Mmap(-1, 0, readBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
}

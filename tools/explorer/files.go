package main

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

const chunkBytes = 64 << 10

var zeros = make([]byte, chunkBytes)

// eachChunk calls visit with the parts of a file that are not all zeros, until it returns false. Most of a node's bytes
// are the zeros after its metadata log, which it does not read.
func eachChunk(path string, visit func(chunk []byte, position int64) bool) (size int64, err error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	buffer := make([]byte, chunkBytes)
	for {
		count, err := file.ReadAt(buffer, size)
		empty := bytes.Equal(buffer[:count], zeros[:count])
		if empty && filepath.Base(path) == metadataFile || !empty && !visit(buffer[:count], size) {
			return file.Seek(0, io.SeekEnd)
		}
		if size += int64(count); errors.Is(err, io.EOF) {
			return size, nil
		} else if err != nil {
			return size, err
		}
	}
}

// usedPart returns a file without its runs of zeros, or nothing if it is missing.
func usedPart(path string) (data []byte) {
	_, _ = eachChunk(path, func(chunk []byte, _ int64) bool {
		data = append(data, chunk...)
		return true
	})
	return data
}

// copyTree makes a sparse copy of a directory, and keeps the modification times.
func copyTree(from, to string) error {
	return filepath.Walk(from, func(path string, info fs.FileInfo, err error) error {
		target := to + path[len(from):]
		switch {
		case err != nil:
		case info.IsDir():
			err = os.MkdirAll(target, 0o755)
		default:
			err = errors.Join(copyFile(path, target), os.Chtimes(target, info.ModTime(), info.ModTime()))
		}
		if errors.Is(err, fs.ErrNotExist) { // a system call of the frozen node was still under way
			return nil
		}
		return err
	})
}

func copyFile(from, to string) error {
	file, err := os.Create(to)
	if err != nil {
		return err
	}
	var writeErr error
	size, err := eachChunk(from, func(chunk []byte, position int64) bool {
		_, writeErr = file.WriteAt(chunk, position)
		return writeErr == nil
	})
	return errors.Join(err, writeErr, file.Truncate(size), file.Close())
}

func emptyDir(path string) error { return errors.Join(os.RemoveAll(path), os.MkdirAll(path, 0o755)) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// flipBit changes one bit in place. A file that is missing or too short stays as it is.
func flipBit(path string, position int) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	var one [1]byte
	if count, _ := file.ReadAt(one[:], int64(position)); count == 0 {
		return nil
	}
	one[0] ^= 1
	_, err = file.WriteAt(one[:], int64(position))
	return err
}

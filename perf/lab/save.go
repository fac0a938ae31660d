package lab

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// CheckWritable fails if Save would, so that a long run does not end without its report.
// It leaves an existing file unchanged.
func CheckWritable(path string) error {
	if path == "" {
		return nil
	}
	_, before := os.Lstat(path)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if errors.Is(before, fs.ErrNotExist) {
		defer os.Remove(path)
	}
	return file.Close()
}

// Save writes what render produces to path. An empty path saves nothing.
func Save(path string, render func(io.Writer) error) error {
	if path == "" {
		return nil
	}
	var content bytes.Buffer
	if err := render(&content); err != nil {
		return err
	}
	return os.WriteFile(path, content.Bytes(), 0o644)
}

// SameFile reports whether two paths name one file, which need not exist.
func SameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return filepath.Clean(a) == filepath.Clean(b) || errA == nil && errB == nil && os.SameFile(first, second)
}

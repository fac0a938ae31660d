package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"ringlog/internal/base/datadir"
)

// partialSuffix marks the file of an unfinished upload.
const partialSuffix = ".partial"

// directory keeps each object in a file.
type directory struct {
	root     string
	requests Requests
	// used says that root has existed. If it disappears after that, it is unmounted and must not be created again.
	used atomic.Bool
}

func (d *directory) Requests() *Requests { return &d.requests }

func (d *directory) Put(_ context.Context, key string, body io.Reader) error {
	d.requests.Put.Add(1)
	if _, err := os.Stat(d.root); err != nil && d.used.Load() {
		return err
	}
	path := filepath.Join(d.root, key)
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	d.used.Store(true)
	file, err := os.Create(path + partialSuffix)
	if err != nil {
		return err
	}
	if err := errors.Join(writeDurably(file, body), file.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	for err = os.Rename(file.Name(), path); err == nil && path != d.root; {
		path = filepath.Dir(path)
		err = datadir.Sync(path)
	}
	return err
}

// writeDurably fsyncs part by part, so that no single fsync takes long.
func writeDurably(file *os.File, body io.Reader) error {
	for {
		n, err := io.Copy(file, io.LimitReader(body, partBytes))
		if err = errors.Join(err, file.Sync()); err != nil || n < partBytes {
			return err
		}
	}
}

func (d *directory) ReadAt(_ context.Context, key string, dst []byte, position int64) error {
	d.requests.Get.Add(1)
	file, err := os.Open(filepath.Join(d.root, key))
	if err == nil {
		defer file.Close()
		d.used.Store(true)
		_, err = file.ReadAt(dst, position)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: %w", key, ErrMissing)
	}
	return err
}

func (d *directory) List(ctx context.Context, prefix string) (objects []Object, err error) {
	d.requests.List.Add(1)
	err = datadir.Walk(os.DirFS(d.root), strings.TrimSuffix(prefix, "/"), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			key := strings.TrimSuffix(path, partialSuffix)
			objects = append(objects, Object{key, path[len(key):]})
		}
		return errors.Join(unlessGone(err), ctx.Err())
	})
	return objects, err
}

func (d *directory) Delete(_ context.Context, object Object) error {
	d.requests.Delete.Add(1)
	path := filepath.Join(d.root, object.Key+object.Upload)
	err := unlessGone(os.Remove(path))
	// Remove empty parents, except the top one, which all writers share.
	for depth := strings.Count(object.Key, "/"); depth > 1 && os.Remove(filepath.Dir(path)) == nil; depth-- {
		path = filepath.Dir(path)
	}
	return err
}

func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

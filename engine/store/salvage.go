package store

// Records that recovery or Repair removes may have been acknowledged, so they are first copied to a salvage directory.

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
)

// keepTail saves what the engine is about to remove, unless a crash alone explains it.
func keepTail(root string, tail engine.TornTail, logger *slog.Logger) error {
	out := salvage{parent: filepath.Dir(root), log: tail.Log}
	var err error
	switch {
	case tail.Accepted || tail.Restored:
		err = out.addSegments(tail)
	case !tail.Interrupted && len(tail.Batches) > 0:
		var content []byte
		for _, batch := range tail.Batches {
			content = append(content, batch...)
		}
		err = out.add(segment.FileName(tail.Offset, segment.LogSuffix), content)
	}
	if out.dir == "" {
		return err
	}
	if err = errors.Join(err, datadir.Sync(out.dir), datadir.Sync(out.parent)); err != nil {
		return errors.Join(err, os.RemoveAll(out.dir))
	}
	logger.Warn("saved records that follow a corrupt write; they may have been acknowledged", "file", out.first)
	return nil
}

// salvage is a directory that is created with its first file.
type salvage struct {
	parent, dir string
	first       string // the path of that file
	log         engine.LogID
}

// addSegments copies the files of a tail, unless they are lost or have only zeros. The first is named after the tail's offset.
func (s *salvage) addSegments(tail engine.TornTail) error {
	if _, err := os.Stat(tail.Directory); err != nil { // the engine follows a rename, after which every file would seem lost
		return fmt.Errorf("cannot save the records to remove; if the directory was renamed, close the store and open it again: %w", err)
	}
	for i, name := range tail.Files {
		content, err := os.ReadFile(filepath.Join(tail.Directory, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if i == 0 {
			name, content = segment.FileName(tail.Offset, segment.LogSuffix), content[min(tail.Position, int64(len(content))):]
		}
		used := len(bytes.TrimRight(content, "\x00"))
		if used == 0 {
			continue
		}
		// Reserved space is left out, but a batch ends with one zero: its last record has no headers.
		if err := s.add(name, content[:min(used+1, len(content))]); err != nil {
			return err
		}
	}
	return nil
}

func (s *salvage) add(name string, content []byte) (err error) {
	if s.dir == "" {
		if s.dir, err = os.MkdirTemp(s.parent, "salvage-"+s.log.String()+"-"); err != nil {
			return err
		}
		s.first = filepath.Join(s.dir, name)
	}
	file, err := os.Create(filepath.Join(s.dir, name))
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Sync(), file.Close())
}

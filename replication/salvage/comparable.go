package salvage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
)

var (
	errIncomplete = errors.New("some of its records are corrupt or missing")
	errNoOverlap  = errors.New("it has records below the leader's first local offset, and no later one in common with the leader")
)

// CheckComparable fails unless Diverges accounts for every record of the log. It reads all of them. Records below
// current.Start are known to be of the same history only if a later one is.
func (s *Source) CheckComparable(ctx context.Context, current History) error {
	for _, f := range s.segments {
		if _, err := os.Stat(filepath.Join(s.directory, f.name)); err != nil {
			return errIncomplete
		}
	}
	if err := s.checkNoKeptTail(); err != nil {
		return err
	}
	remains, err := s.Inspect(ctx, 0, false, func(int) {})
	if err != nil {
		return err
	}
	if len(remains.Gaps) > 0 || remains.End < remains.KnownEnd {
		return errIncomplete
	}
	if err := s.checkEnd(remains.End); err != nil {
		return err
	}
	if remains.Start == remains.End || remains.Start >= current.Start {
		return nil
	}
	d, _, err := s.Diverges(ctx, current)
	if err == nil && d.From <= current.Start {
		return errNoOverlap
	}
	return err
}

// checkNoKeptTail fails if recovery has moved intact batches out of the log. They would be deleted with it.
func (s *Source) checkNoKeptTail() error {
	root, name := filepath.Split(s.directory)
	tails, err := os.ReadDir(filepath.Join(root, tailsName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if slices.ContainsFunc(tails, func(tail os.DirEntry) bool { return strings.HasPrefix(tail.Name(), name+"-") }) {
		return errIncomplete
	}
	return err
}

// checkEnd fails if the log may have had batches from end on.
func (s *Source) checkEnd(end int64) error {
	if end >= s.limit {
		return nil
	}
	if err := s.checkCheckpoints(end); err != nil || len(s.segments) == 0 {
		return err
	}
	return s.checkTrailingBytes(end) // a checkpoint can be seconds old
}

func (s *Source) checkCheckpoints(end int64) error {
	root, name := filepath.Split(s.directory)
	files, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	longer := func(l segment.CheckpointLog) bool {
		return (l.Durable > end || l.Unproven) && l.Gen >= s.generation && meta.LogID(l.LogID).String() == name
	}
	for _, file := range files {
		if filepath.Ext(file.Name()) != "."+segment.CheckpointKind {
			continue
		}
		content, err := os.ReadFile(filepath.Join(root, file.Name()))
		if err != nil {
			return err
		}
		if checkpoint, err := segment.DecodeCheckpoint(content); err != nil || slices.ContainsFunc(checkpoint.Logs, longer) {
			return errIncomplete
		}
	}
	return nil
}

// checkTrailingBytes fails if the last intact batch is followed by one with the next offset, or by one whose
// offset alone is corrupt. A recycled file may have batches of an earlier segment there.
func (s *Source) checkTrailingBytes(end int64) error {
	last := s.segments[len(s.segments)-1]
	path, after := filepath.Join(s.directory, last.name), int64(0)
	err := scanFile(path, place{Offset: last.base}, end, func(batch record.Batch, position int64) error {
		after = position + int64(len(batch))
		return nil
	})
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	rest := scanner{file: file, size: info.Size()}
	header := rest.view(after, record.HeaderBytes)
	if !slices.ContainsFunc(header, func(b byte) bool { return b != 0 }) {
		return rest.err
	}
	if base := record.Batch(header).BaseOffset(); base == end || (base >= last.base || base < 0) && rest.batchAt(after) != nil {
		return errIncomplete
	}
	return rest.err
}

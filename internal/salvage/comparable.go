package salvage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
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
	remains, err := s.Inspect(ctx, 0, false, func(int) {})
	if err != nil {
		return err
	}
	if len(remains.Gaps) > 0 || remains.End < remains.KnownEnd {
		return errIncomplete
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

package salvage

import (
	"context"
	"fmt"
	"math"
	"path/filepath"

	"ringlog/meta"
)

// LogsOn returns the log of each entry and eviction on a disk.
func (s *Store) LogsOn(disk int) (logs []meta.LogID) {
	for _, h := range s.list() {
		if h.disk == disk {
			logs = append(logs, h.Log)
		}
	}
	return logs
}

// LeaveCordonedDisks moves what is on cordoned disks to the disk that pick returns.
func (s *Store) LeaveCordonedDisks(ctx context.Context, pick func(except int) (disk int, ok bool)) {
	for _, h := range s.list() {
		if disk := s.options.Disks()[h.disk]; !disk.Cordoned || disk.Offline || ctx.Err() != nil {
			continue
		}
		if target, ok := pick(h.disk); ok {
			s.logFailure(s.move(ctx, h, target))
		}
	}
}

// move publishes a copy before it deletes the original. NewStore resolves the duplicate that a crash in between leaves.
func (s *Store) move(ctx context.Context, original *header, target int) error {
	err := s.stage(ctx, target, func(ctx context.Context, w *staging) error {
		moved := *original
		if !original.evicted() {
			source, err := NewSource(original.Directory, nil)
			if err != nil {
				return err
			}
			w.bytesMax = math.MaxInt64
			if err := w.copy(ctx, source, original.From, false); err != nil {
				return err
			}
			summary := newSummary(&moved)
			if err := summary.addFiles(ctx, w.directory); err != nil {
				return err
			}
			summary.finish(original.To)
			moved.Uncommitted = original.Uncommitted // a marker may have been corrupted since
		}
		moved.disk, moved.Directory = target, filepath.Join(s.disks[target].directory, moved.directoryName())
		if err := moved.write(w.directory); err != nil {
			return err
		}
		return s.change(original.ID, func(*header) error {
			if now, _ := s.find(original.ID); now != original {
				return nil // it has changed; the next round moves it
			}
			if err := discard(moved.Directory); err != nil {
				return err
			}
			if err := renameDurably(w.directory, moved.Directory); err != nil {
				return err
			}
			s.put(&moved)
			return discard(original.Directory)
		})
	})
	if err != nil {
		return fmt.Errorf("salvage: move entry %s to %s: %w", original.ID, s.disks[target].directory, err)
	}
	return nil
}

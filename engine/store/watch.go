package store

import (
	"errors"
	"time"

	"ringlog/engine"
)

// watchDirectory does for the catalog, and for the name of the engine's directory, what the engine does for its own files:
// it notices when another program removes or changes them. It ends when Close is called.
func (s *Store) watchDirectory() {
	ticker := time.NewTicker(engine.DefaultFileCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.closing.Done():
			return
		case <-ticker.C:
		}
		restored, err := s.catalog.restore()
		switch {
		case errors.Is(err, engine.ErrCorrupt):
			s.engine.FailDisk(0, err)
			return
		case err != nil:
			s.options.Logger.Error("another program has removed or changed the catalog, and it cannot be written again", "directory", s.catalog.dir, "error", err)
		case restored:
			s.options.Logger.Warn("another program has removed or changed the catalog; it was written again", "directory", s.catalog.dir)
		}
	}
}

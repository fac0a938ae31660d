package server

import (
	"context"
	"fmt"
	"io"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/raftctl"
)

// foundAtLevel makes a new cluster start at the highest level that all its founders support.
func (s *Server) foundAtLevel(options *raftctl.Options) error {
	options.Level = meta.LevelMax
	if s.cluster != nil {
		options.Level = s.found.foundingLevel
	}
	if _, err := io.ReadFull(randomness, options.Generation[:]); err != nil {
		return fmt.Errorf("server: generating a cluster generation: %w", err)
	}
	return nil
}

// raiseToFloor raises the metadata of a standalone broker to meta.LevelFloor. cluster.Node.Attach does that for a cluster.
func (s *Server) raiseToFloor(ctx context.Context) error {
	if s.controller.Image().Level() >= meta.LevelFloor {
		return nil
	}
	if _, err := s.controller.Propose(ctx, meta.RaiseLevel{Level: meta.LevelFloor}); err != nil {
		return fmt.Errorf("server: raising the feature level to %d: %w", meta.LevelFloor, err)
	}
	return nil
}

// recordLevel raises the directory's format version to the feature level, so that an older release refuses the
// directory before it changes anything. Calls must not overlap.
func (s *Server) recordLevel(image *meta.Image) error {
	if image.Level() > s.disks.recordedLevel {
		if err := s.disks.raiseFormat(image); err != nil {
			return err
		}
	}
	if s.disks.recordedLevel >= meta.LevelFloor && !s.config.isController() { // the engine opens before the raise
		s.engine.EnableStaging()
		s.engine.EnableEpochCheckpoints()
	}
	return nil
}

// recordLevelAtStartup lets a node with a full disk start, so that retention can free space. followLevel retries.
func (s *Server) recordLevelAtStartup(image *meta.Image) error {
	if err := s.recordLevel(image); !datadir.IsFull(err) {
		return err
	}
	return nil
}

func (s *Server) followLevel(image *meta.Image) {
	s.guard.followLevel(image)
	if err := s.recordLevel(image); err != nil { // retried with the next change; older releases reject metadata.db too
		s.config.Logger.Error("cannot record the feature level in the data directory", "error", err)
	}
}

// applyMetadata passes a metadata change to the broker.
func (s *Server) applyMetadata(delta meta.Delta, image *meta.Image) {
	s.followLevel(image)
	if len(delta.BrokerConfigsChanged) > 0 {
		s.applyStorageSettings(image)
	}
	s.broker.Apply(delta, image)
}

package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"ringlog/meta"
	"ringlog/raftctl"
)

// rejoinName is an empty file that makes the next startup replace the metadata by the cluster's.
const rejoinName = "rejoin"

// MarkForRejoin makes the stopped node in dir discard its metadata at the next startup and fetch the cluster's. It
// keeps its identity and its logs.
func MarkForRejoin(dir string) error {
	if _, err := ReadOwner(dir); err != nil {
		return err
	}
	lock, err := lockDirectory(dir)
	if err != nil {
		return err
	}
	defer lock.release()
	if err := writeFile(filepath.Join(dir, rejoinName), ""); err != nil {
		return fmt.Errorf("server: %w", err)
	}
	return syncDirectory(dir)
}

func markedForRejoin(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, rejoinName))
	return err == nil
}

// rejoinCluster fetches the metadata that openController installs.
func (s *Server) rejoinCluster(ctx context.Context) (err error) {
	const setting = "initial.broker.registration.timeout.ms"
	timeout := s.config.millis(setting)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("server: could not rejoin the cluster within %v (%s); a majority of the "+
		"other voters must be running: see \"Restored disks\" in docs/recovery.md", timeout, setting))
	defer cancel()
	s.joined, err = s.cluster.Rejoin(ctx, markedForRejoin(s.config.DataDir))
	return err
}

// finishRejoin runs once the new metadata is durable.
func (s *Server) finishRejoin() error {
	if !s.rejoining {
		return nil
	}
	dir := s.config.DataDir
	s.config.Logger.Warn("metadata replaced by the quorum's", "previous", raftctl.DiscardedPath(dir))
	if err := os.Remove(filepath.Join(dir, rejoinName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("server: %w", err)
	}
	return syncDirectory(dir)
}

// skipProducerIDs keeps metadata that was restored from an older copy from issuing an id that a producer or another
// broker's log already has. The number is random because the lost history may have skipped too.
func (s *Server) skipProducerIDs(ctx context.Context) error {
	if s.empty || !s.controller.Image().Finalized(meta.FeatureRecovery) {
		return nil
	}
	return s.cluster.Insist(ctx, meta.SkipProducerIDs{Count: 1<<24 + rand.Uint32N(1<<31)})
}

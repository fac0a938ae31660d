package server

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// uncomparedName is an empty file. It says that this broker has started from a disk that may be an older copy, and has
// not run beside all other brokers since. The directory of an absent one may have the records that it lacks.
const uncomparedName = "uncompared-logs"

const uncomparedInterval = time.Second

// markUncompared reports whether that holds. It precedes acceptDiskLosses, which erases the evidence.
func (s *Server) markUncompared() bool {
	if s.cluster == nil {
		return false
	}
	if _, err := os.Stat(filepath.Join(s.config.DataDir, uncomparedName)); !errors.Is(err, fs.ErrNotExist) {
		return true
	}
	if s.disks == nil || !s.disks.unprovenMetadata && !slices.ContainsFunc(s.disks.disks, func(d plannedDisk) bool { return d.restored || d.ahead }) {
		return false
	}
	if err := s.writeMetadataFile(func(dir string) error { return replaceFile(dir, uncomparedName, "") }); err != nil {
		s.config.Logger.Warn("cannot record that the logs may be older than those of other brokers", "error", err)
	}
	return true
}

// vouchForLogs lets this broker's replicas justify the replacement of another node's directory, once they are compared.
func (s *Server) vouchForLogs(uncompared bool) {
	if !uncompared {
		if s.cluster != nil {
			s.cluster.VouchForLogs()
		}
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.background.Go(func() { <-s.stopping; cancel() })
	s.background.Go(func() {
		for !s.allBrokersRun(ctx) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(uncomparedInterval):
			}
		}
		_ = s.writeMetadataFile(func(dir string) error { return removeDurably(dir, uncomparedName) }) // otherwise the next run checks again
		s.cluster.VouchForLogs()
	})
}

func (s *Server) allBrokersRun(ctx context.Context) bool {
	image := s.controller.Image()
	var others []int32
	for _, b := range image.Brokers() {
		if b.Fenced {
			return false
		} else if b.ID != s.config.nodeID {
			others = append(others, b.ID)
		}
	}
	return len(s.cluster.Unconfirmed(ctx, image.Index, others, len(others))) == 0
}

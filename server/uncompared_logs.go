package server

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"ringlog/server/internal/nodedir"
)

// A broker's logs are uncompared if it has started with a copied, missing or damaged disk, and has not been in sync with all
// other replicas since. The directory of an absent node may have the records that it lacks, so until then this broker's
// replicas do not justify replacing that directory.

const uncomparedInterval = time.Second

// markUncompared must precede each step of startup that erases the evidence of a restore or a loss.
// The file needs no feature level: older releases ignore it, and the restored metadata may not know the level.
func (s *Server) markUncompared() {
	if s.uncompared = s.cluster != nil; !s.uncompared {
		return
	}
	if err := s.lock.Replace(nodedir.UncomparedLogs, ""); err != nil {
		s.config.Logger.Warn("cannot record that the logs may be older than those of other brokers", "error", err)
	}
}

// noteIncompleteLogs runs when the logs are open. The metadata learns of their faults only after startup.
func (s *Server) noteIncompleteLogs() {
	_, err := os.Stat(filepath.Join(s.config.DataDir, nodedir.UncomparedLogs))
	if s.uncompared || !errors.Is(err, fs.ErrNotExist) || readMedium(s.config.DataDir).copied ||
		s.diskLost() || len(s.offlineDisks()) > 0 || s.hasCorruptLogs() {
		s.markUncompared()
	}
}

func (s *Server) hasCorruptLogs() bool {
	logs := s.engine.Metrics()
	return logs.PoisonedLogs > 0 || logs.DamagedRanges > 0
}

// vouchForLogs lets this broker's replicas justify the replacement of another node's directory, once they are compared.
func (s *Server) vouchForLogs() {
	if !s.uncompared {
		if s.cluster != nil {
			s.cluster.VouchForLogs()
		}
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.background.Go(func() { <-s.stopping; cancel() })
	s.background.Go(func() {
		for s.hasCorruptLogs() || !s.cluster.ReplicasCompared(ctx) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(uncomparedInterval):
			}
		}
		_ = s.lock.Remove(nodedir.UncomparedLogs) // otherwise the next run checks again
		s.cluster.VouchForLogs()
	})
}

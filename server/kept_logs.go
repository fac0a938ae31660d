package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"ringlog/internal/base/features"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/security"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

const (
	keptLogsPollInterval = 500 * time.Millisecond
)

// noteLostMetadata precedes the creation of metadata beside existing logs. A dedicated controller has none, but when it founds
// a cluster it stands for the brokers and the remote store.
func (s *Server) noteLostMetadata() error {
	if s.config.isController() && s.joined != nil {
		return nil
	}
	return nodedir.ReplaceFile(s.config.DataDir, nodedir.Lost, "")
}

// protectKeptLogs follows the loss of this node's metadata. Metadata that knows its directory has the logs' own users and ACLs.
func (s *Server) protectKeptLogs(ctx context.Context) error {
	dir := s.config.DataDir
	if _, err := os.Stat(filepath.Join(dir, nodedir.Lost)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if b, known := s.controller.Image().Node(s.config.nodeID); !known || b.DirectoryID != s.identity.directoryID {
		if err := s.awaitProtection(ctx); err != nil {
			return fmt.Errorf("server: protecting the logs of lost metadata: %w", err)
		}
	}
	return nodedir.Remove(dir, nodedir.Lost)
}

// awaitProtection waits instead of failing, because the operator needs this node's vote to change a password.
func (s *Server) awaitProtection(ctx context.Context) error {
	logger := ratelog.New(s.config.Logger, 5*ratelog.Interval)
	defer s.noteWait(nil)
	if s.cluster != nil {
		defer s.cluster.SetAwaitedApproval("")
	}
	for {
		access := s.controller.Image().Access()
		command, err := s.config.security.ProtectKeptLogs(access, s.config.value(meta.ReviewedAccessConfig))
		if command != nil {
			if _, err = s.controller.Propose(ctx, *command); err == nil {
				continue // a user may have been created just before
			}
		}
		if err == nil || s.cluster == nil {
			return err
		}
		logger.Warn("waiting because the cluster does not know this node's logs, whose users and ACLs may be lost", "reason", err)
		if command == nil {
			s.cluster.SetAwaitedApproval(security.Approval(access))
			s.noteWait(&features.StartupWait{NodeID: s.config.nodeID, Reason: err.Error(), Approval: security.Approval(access)})
		} else {
			s.cluster.SetAwaitedApproval("")
			s.noteWait(nil) // only the proposal has failed
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case err := <-s.failed:
			return err
		case <-time.After(keptLogsPollInterval):
		}
	}
}

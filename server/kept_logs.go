package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/internal/base/ratelog"
	"ringlog/internal/security"
	"ringlog/meta"
)

const keptLogsPollInterval = 500 * time.Millisecond

// bringsLogs reports whether this node may have logs from before image knew its directory.
func (s *Server) bringsLogs(image *meta.Image) bool {
	if b, known := image.Node(s.config.nodeID); known && b.DirectoryID == s.identity.directoryID {
		return false
	}
	return s.identity.replacement != "" || s.rejoining || len(s.engine.Unknown())+len(s.offlineDisks()) > 0
}

// protectKeptLogs holds up the startup until the metadata may receive this node's logs. Meanwhile the node stays in the
// quorum, which the operator needs to change a password.
func (s *Server) protectKeptLogs(ctx context.Context) error {
	if !s.bringsLogs(s.controller.Image()) {
		return nil
	}
	logger := ratelog.New(s.config.Logger, 5*ratelog.Interval)
	reviewed := s.config.value(lostClusterSetting) != "" // findCluster has compared it with the disks, if they name another cluster
	for {
		command, err := s.config.security.ProtectKeptLogs(s.controller.Image().Access(), reviewed)
		if errors.Is(err, security.ErrUnreviewedAccess) {
			err = fmt.Errorf("%w: check that they may have these logs, and restart this node with --set %s=%s", err, lostClusterSetting,
				cmp.Or(s.config.value(lostClusterSetting), s.keptFrom, s.identity.clusterID))
		}
		reviewed = reviewed && err == nil // whoever has the revoked password can change it, and add users
		if command != nil {
			if _, err = s.controller.Propose(ctx, *command); err == nil {
				continue // a user may have been created just before
			}
		}
		if err == nil || s.cluster == nil {
			return inSetting("protecting the logs of lost metadata", err)
		}
		logger.Warn("waiting because the cluster does not know this node's logs, whose users and ACLs may be lost", "reason", err)
		select {
		case <-ctx.Done():
			return fmt.Errorf("server: %w: %w", context.Cause(ctx), err)
		case err := <-s.failed:
			return err
		case <-time.After(keptLogsPollInterval):
		}
	}
}

package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A node that has lost its metadata keeps its logs, but not the users and ACLs that protected them. nodedir.Lost is written
// before the new metadata exists, and removed only when that metadata protects the logs.

const (
	keptLogsPollInterval = 500 * time.Millisecond
)

// noteLostMetadata precedes the creation of metadata beside existing logs. A dedicated controller has none, but when it founds
// a cluster it stands for the brokers and the remote store.
func (g *metadataGuard) noteLostMetadata() error {
	if g.config.isController() && g.found.joined != nil {
		return nil
	}
	return nodedir.ReplaceFile(g.config.DataDir, nodedir.Lost, "")
}

// protectKeptLogs follows the loss of this node's metadata. Metadata that knows its directory has the logs' own users and ACLs.
func (g *metadataGuard) protectKeptLogs(ctx context.Context) error {
	dir := g.config.DataDir
	if _, err := os.Stat(filepath.Join(dir, nodedir.Lost)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if b, known := g.controller.Image().Node(g.config.nodeID); !known || b.DirectoryID != g.identity.directoryID {
		if err := g.awaitProtection(ctx); err != nil {
			return fmt.Errorf("server: protecting the logs of lost metadata: %w", err)
		}
	}
	return nodedir.Remove(dir, nodedir.Lost)
}

// awaitProtection waits instead of failing, because the operator needs this node's vote to change a password.
func (g *metadataGuard) awaitProtection(ctx context.Context) error {
	logger := ratelog.New(g.config.Logger, 5*ratelog.Interval)
	defer g.noteWait(nil)
	if g.cluster != nil {
		defer g.cluster.SetAwaitedApproval("")
	}
	for {
		access := g.controller.Image().Access()
		command, err := g.config.security.ProtectKeptLogs(access, g.config.value(meta.ReviewedAccessConfig))
		if command != nil {
			if _, err = g.controller.Propose(ctx, *command); err == nil {
				continue // a user may have been created just before
			}
		}
		if err == nil || g.cluster == nil {
			return err
		}
		logger.Warn("waiting because the cluster does not know this node's logs, whose users and ACLs may be lost", "reason", err)
		if command == nil {
			g.cluster.SetAwaitedApproval(security.Approval(access))
			g.noteWait(&adminwire.StartupWait{NodeID: g.config.nodeID, Reason: err.Error(), Approval: security.Approval(access)})
		} else {
			g.cluster.SetAwaitedApproval("")
			g.noteWait(nil) // only the proposal has failed
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case err := <-g.life.failed:
			return err
		case <-time.After(keptLogsPollInterval):
		}
	}
}

package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// Restored metadata can bring back a delegation token that was revoked. A node that starts on a copy therefore has the other
// voters confirm its tokens, or revokes them all. nodedir.Restored keeps that duty until it is done. The file is empty if the
// metadata comes from the backup of a move or from an older disk.

// restoredCopy is the file's content if the metadata was only moved out of a copied directory, whose ringlog.medium stays behind.
const restoredCopy = "copy\n"

func hasOutdatedMetadata(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, nodedir.Restored))
	return !errors.Is(err, fs.ErrNotExist) && string(text) != restoredCopy
}

func stageRestored(staging, source string) error {
	if !readMedium(source).copied || hasOutdatedMetadata(source) { // an existing marker has moved with the metadata
		return nil
	}
	return nodedir.ReplaceFile(staging, nodedir.Restored, restoredCopy)
}

// checkRestoredTokens revokes all delegation tokens if a partial restore may have brought back revoked ones. It precedes the
// adoption of the directory, so that it is repeated after a crash. It also precedes cluster.Node.Serve, without which this
// node confirms no other broker's token login.
func (g *metadataGuard) checkRestoredTokens(ctx context.Context) (err error) {
	if !g.found.metadataIsCopy() {
		return nil
	}
	count := len(g.controller.Image().Access().Tokens)
	verified := count == 0 || !g.found.metadataMayBeOlder()
	if count > 0 && g.cluster != nil {
		if verified, err = g.cluster.VerifyTokens(ctx); err != nil {
			return err
		}
	}
	if !verified {
		if err := g.revokeAllTokens(ctx); err != nil {
			return fmt.Errorf("server: revoking the delegation tokens of restored metadata: %w", err)
		}
		g.config.Logger.Warn("all delegation tokens revoked, because the metadata is a copy that may lack revocations", "tokens", count, "remedy", "create new tokens")
	} else if count > 0 {
		g.config.Logger.Info("delegation tokens of copied metadata kept; after a complete restore from a backup, change delegation.token.secret.key", "tokens", count)
	}
	if g.cluster != nil {
		g.cluster.AcceptTokens()
	}
	return g.dir.Remove(nodedir.Restored)
}

func (g *metadataGuard) revokeAllTokens(ctx context.Context) error {
	command := meta.RemoveExpiredTokens{NowMillis: math.MaxInt64}
	if g.cluster != nil {
		return g.cluster.Insist(ctx, command)
	}
	_, err := g.controller.Propose(ctx, command)
	return err
}

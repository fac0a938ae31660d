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

const (
	// restoredCopy is its content if the metadata was only moved out of a copied directory, whose ringlog.medium stays behind.
	restoredCopy = "copy\n"
)

func hasRestoredMetadata(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, nodedir.Restored))
	return !errors.Is(err, fs.ErrNotExist) || readMedium(dir).copied
}

func (s *Server) startsOnRestoredMetadata() bool {
	return hasRestoredMetadata(s.config.DataDir) || s.disks != nil && s.disks.restoredMetadata
}

func hasOutdatedMetadata(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, nodedir.Restored))
	return !errors.Is(err, fs.ErrNotExist) && string(text) != restoredCopy
}

// startsOnOutdatedMetadata is false for a copy that nothing on this node contradicts, as after a move to a larger volume.
func (s *Server) startsOnOutdatedMetadata() bool {
	return hasOutdatedMetadata(s.config.DataDir) || s.disks != nil && s.disks.restoredMetadata
}

// markRestoredMetadata keeps the evidence of an older metadata disk, which new labels erase.
func (s *Server) markRestoredMetadata() error {
	if !s.disks.restoredMetadata {
		return nil
	}
	err := s.lock.Replace(nodedir.Restored, "")
	if err != nil {
		return fmt.Errorf("server: cannot record that the metadata disk is an older copy; free space on it if it is full: %w", err)
	}
	return nil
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
func (s *Server) checkRestoredTokens(ctx context.Context) (err error) {
	if !s.startsOnRestoredMetadata() {
		return nil
	}
	count := len(s.controller.Image().Access().Tokens)
	verified := count == 0 || !s.startsOnOutdatedMetadata()
	if count > 0 && s.cluster != nil {
		if verified, err = s.cluster.VerifyTokens(ctx); err != nil {
			return err
		}
	}
	if !verified {
		if err := s.revokeAllTokens(ctx); err != nil {
			return fmt.Errorf("server: revoking the delegation tokens of restored metadata: %w", err)
		}
		s.config.Logger.Warn("all delegation tokens revoked, because the metadata is a copy that may lack revocations", "tokens", count, "remedy", "create new tokens")
	} else if count > 0 {
		s.config.Logger.Info("delegation tokens of copied metadata kept; after a complete restore from a backup, change delegation.token.secret.key", "tokens", count)
	}
	if s.cluster != nil {
		s.cluster.AcceptTokens()
	}
	return s.lock.Remove(nodedir.Restored)
}

func (s *Server) revokeAllTokens(ctx context.Context) error {
	command := meta.RemoveExpiredTokens{NowMillis: math.MaxInt64}
	if s.cluster != nil {
		return s.cluster.Insist(ctx, command)
	}
	_, err := s.controller.Propose(ctx, command)
	return err
}

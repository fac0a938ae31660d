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
)

// restoredName is an empty file. It says that the metadata was moved out of a copied directory, whose ringlog.medium stays behind,
// or that it comes from the backup of a move or from an older disk.
const restoredName = "metadata.restored"

func hasRestoredMetadata(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, restoredName))
	return !errors.Is(err, fs.ErrNotExist) || readMedium(dir).copied
}

func (s *Server) startsOnRestoredMetadata() bool {
	return hasRestoredMetadata(s.config.DataDir) || s.disks != nil && s.disks.restoredMetadata
}

// markRestoredMetadata keeps the evidence of an older metadata disk, which new labels erase.
func (s *Server) markRestoredMetadata() error {
	if !s.disks.restoredMetadata {
		return nil
	}
	err := s.writeMetadataFile(func(dir string) error { return replaceFile(dir, restoredName, "") })
	if err != nil {
		return fmt.Errorf("server: cannot record that the metadata disk is an older copy; free space on it if it is full: %w", err)
	}
	return nil
}

func stageRestored(staging, source string) error {
	if !readMedium(source).copied {
		return nil
	}
	return replaceFile(staging, restoredName, "")
}

// checkRestoredTokens revokes all delegation tokens if a restore may have brought back revoked ones. It precedes the
// adoption of the directory, so that it is repeated after a crash. It also precedes cluster.Node.Serve, without which this
// node confirms no other broker's token login.
func (s *Server) checkRestoredTokens(ctx context.Context) (err error) {
	if !s.startsOnRestoredMetadata() {
		return nil
	}
	count := len(s.controller.Image().Access().Tokens)
	verified := count == 0
	if !verified && s.cluster != nil {
		if verified, err = s.cluster.VerifyTokens(ctx); err != nil {
			return err
		}
	}
	if !verified {
		if err := s.revokeAllTokens(ctx); err != nil {
			return fmt.Errorf("server: revoking the delegation tokens of restored metadata: %w", err)
		}
		s.config.Logger.Warn("all delegation tokens revoked, because the metadata is a copy that may lack revocations", "tokens", count, "remedy", "create new tokens")
	}
	if s.cluster != nil {
		s.cluster.AcceptTokens()
	}
	return s.writeMetadataFile(func(dir string) error { return removeDurably(dir, restoredName) })
}

func (s *Server) revokeAllTokens(ctx context.Context) error {
	command := meta.RemoveExpiredTokens{NowMillis: math.MaxInt64}
	if s.cluster != nil {
		return s.cluster.Insist(ctx, command)
	}
	_, err := s.controller.Propose(ctx, command)
	return err
}

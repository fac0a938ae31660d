package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"ringlog/internal/base/datadir"
	"ringlog/server/internal/nodedir"
)

// The file that holds space for the backup's small files from before the commit of a move.
const backupReserveName, backupReserveBytes = "reserve", 256 << 10

// prepareMoveBackup precedes the commit, after which the node cannot start until the backup is written.
func prepareMoveBackup(source string) error {
	backup := filepath.Join(source, nodedir.MoveBackup)
	if err := removeMoveBackup(source); err != nil { // an earlier move's files must not mix with this one's
		return err
	}
	err := nodedir.Make(backup)
	if err == nil {
		err = nodedir.WriteFile(filepath.Join(backup, backupReserveName), strings.Repeat("\n", backupReserveBytes))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("the backup needs 1 MiB of free space in %s: %w", source, err), removeMoveBackup(source))
	}
	return nil
}

// keepBackup turns the source's metadata files into a backup of the target as of the move. Nothing shows whether the
// target will last: an emptyDir looks like a disk. It can be repeated, because the target is not used while the source
// has its identity. The identity is written last, and marks the backup as complete.
func (m *metadataRelocation) keepBackup(source, target string) error {
	backup := filepath.Join(source, nodedir.MoveBackup)
	copyFrom := func(dir, name string) func() error {
		return func() error {
			text, err := os.ReadFile(filepath.Join(dir, name))
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			} else if err != nil {
				return err
			}
			return nodedir.ReplaceFile(backup, name, string(text))
		}
	}
	return m.steps(
		func() error { return nodedir.Make(backup) },
		func() error { return nodedir.Remove(backup, backupReserveName) },
		func() error {
			return m.eachFile(source, nodedir.MovesWithMetadata, func(name string) error {
				return os.Rename(filepath.Join(source, name), filepath.Join(backup, name))
			})
		},
		// These two make a startup recognize the backup as a copy. The medium does not show that on every file system.
		func() error { return nodedir.ReplaceFile(backup, nodedir.Restored, "") },
		copyFrom(source, nodedir.Medium),
		copyFrom(source, nodedir.History),
		copyFrom(source, nodedir.Security),
		copyFrom(target, nodedir.Locations),
		copyFrom(target, nodedir.Properties),
	)
}

// removeMoveBackup deletes the backup in dir, if there is one.
func removeMoveBackup(dir string) error {
	return errors.Join(datadir.RemoveAll(filepath.Join(dir, nodedir.MoveBackup)), nodedir.Sync(dir))
}

// backupAdvice says how to use the backup of the last move, if a directory has it.
func (p *metadataPlan) backupAdvice() string {
	for _, s := range p.sites {
		if s.moved == nil || s.moved.move != p.latest {
			continue
		}
		backup := filepath.Join(s.path, nodedir.MoveBackup)
		if id, err := readIdentity(backup); err == nil && id.move == p.latest {
			return fmt.Sprintf(". If it is lost and no other node has the metadata, copy the files in %s to an empty %s instead, "+
				"which restores topics, users and ACLs as of the move", backup, metadataDirSetting)
		}
	}
	return ""
}

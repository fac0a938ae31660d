package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"ringlog/internal/base/datadir"
	"ringlog/raftctl"
)

// keepBackup turns the source's metadata files into a backup of the target as of the move. Nothing shows whether the
// target will last: an emptyDir looks like a disk. It can be repeated, because the target is not used while the source
// has its identity. A full source gets no backup, because the node cannot start until the move is finished.
func (m *metadataRelocation) keepBackup(source, target string) error {
	backup, database := filepath.Join(source, moveBackupName), filepath.Base(raftctl.Path(source))
	_, inSource := os.Stat(raftctl.Path(source))
	_, inBackup := os.Stat(raftctl.Path(backup))
	if !errors.Is(inSource, fs.ErrNotExist) || !errors.Is(inBackup, fs.ErrNotExist) {
		if err := m.writeBackup(backup, source, target); !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
			return err
		}
	}
	m.config.Logger.Warn("no room for a backup of the moved metadata; check that the target is a persistent disk, and back it up", "from", source, "to", target)
	return m.steps( // the database goes first, so that a repetition does not make a backup of some of the files
		func() error { return removeDurably(source, database) },
		func() error {
			if err := removeDurably(backup, database); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return nil
		},
		func() error { return removeMoveBackup(source) },
	)
}

// writeBackup writes the identity last, which marks the backup as complete.
func (m *metadataRelocation) writeBackup(backup, source, target string) error {
	copyFrom := func(dir, name string) func() error {
		return func() error {
			text, err := os.ReadFile(filepath.Join(dir, name))
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			} else if err != nil {
				return err
			}
			return replaceFile(backup, name, string(text))
		}
	}
	return m.steps(
		func() error { return makeDirectory(backup) },
		func() error {
			return m.eachFile(source, isMetadataFile, func(name string) error {
				return os.Rename(filepath.Join(source, name), filepath.Join(backup, name))
			})
		},
		// These two make a startup recognize the backup as a copy. The medium does not show that on every file system.
		func() error { return replaceFile(backup, restoredName, "") },
		copyFrom(source, mediumName),
		copyFrom(source, historyName),
		copyFrom(target, locationsName),
		copyFrom(target, propertiesName),
	)
}

// removeMoveBackup deletes the backup in dir, if there is one.
func removeMoveBackup(dir string) error {
	return errors.Join(datadir.RemoveAll(filepath.Join(dir, moveBackupName)), syncDirectory(dir))
}

// backupAdvice says how to use the backup of the last move, if a directory has it.
func (p *metadataPlan) backupAdvice() string {
	for _, s := range p.sites {
		if s.moved == nil || s.moved.move != p.latest {
			continue
		}
		backup := filepath.Join(s.path, moveBackupName)
		if id, err := readIdentity(backup); err == nil && id.move == p.latest {
			return fmt.Sprintf(". If it is lost and no other node has the metadata, copy the files in %s to an empty %s instead, "+
				"which restores topics, users and ACLs as of the move", backup, metadataDirSetting)
		}
	}
	return ""
}

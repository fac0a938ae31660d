// Package datadir lists, walks and removes directories without the entries that belong to their file system, such as
// lost+found and .snapshot. Some file servers show one in every directory, with old copies of all its files.
// It also creates, syncs and locks data directories.
package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// IsSystem reports whether the file system, rather than a user, keeps the entry. A regular file with the name of a
// snapshot directory is a user's, as is a directory with the name of a quota file.
func IsSystem(entry fs.DirEntry) bool {
	switch entry.Name() {
	case "lost+found":
		return true
	case ".snapshot", "~snapshot", // NetApp and other file servers
		".snapshots", // Btrfs with Snapper, GPFS
		".snap",      // CephFS, UFS
		".snaps",     // GlusterFS
		".zfs",
		"#snapshot",                     // Synology
		".ckpt",                         // Dell Unity
		".fseventsd", ".Spotlight-V100": // macOS
		return !entry.Type().IsRegular()
	case "aquota.user", "aquota.group", "quota.user", "quota.group", ".sujournal":
		return entry.Type().IsRegular()
	}
	return false
}

// Read is os.ReadDir without system entries.
func Read(dir string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, IsSystem), err
}

// ReadFS is fs.ReadDir without system entries.
func ReadFS(fsys fs.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(fsys, dir)
	return slices.DeleteFunc(entries, IsSystem), err
}

// Walk is fs.WalkDir without the system entries below root.
func Walk(fsys fs.FS, root string, visit fs.WalkDirFunc) error {
	return fs.WalkDir(fsys, root, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case name == root || !IsSystem(entry):
			return visit(name, entry, err)
		case entry.IsDir():
			return fs.SkipDir
		}
		return nil
	})
}

// RemoveAll is os.RemoveAll without system entries. It removes all else, and fails if one of them keeps its directory
// from being removed, which those of a file server do not.
func RemoveAll(path string) error {
	err := os.Remove(path)
	if errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EEXIST) { // so it is a directory and no link to one
		var entries []fs.DirEntry
		entries, err = Read(path)
		for _, entry := range entries {
			err = errors.Join(err, RemoveAll(filepath.Join(path, entry.Name())))
		}
		if err == nil {
			err = os.Remove(path)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// IsFull reports whether err is a lack of space, on the file system or within a quota.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

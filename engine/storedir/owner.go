package storedir

// A store shares its directory, and the subdirectory LogsName, with the program's own files. These functions tell whose
// an entry is.

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
)

// BrokerEntry returns the name of an entry that shows dir to be a broker's, or "".
func BrokerEntry(dir string) (string, error) {
	entries, err := datadir.Read(dir)
	if err != nil {
		return "", err
	}
	isStore := Is(dir) // no broker formats such a directory, so a name alone must not lock the program out
	for _, entry := range entries {
		var found bool
		switch name := entry.Name(); {
		case isIdentity(name) && isStore:
			found = namesCluster(filepath.Join(dir, name))
		case isIdentity(name):
			found = true
		case name == "metadata.db" && !isStore: // the name is common, but a broker that has lost its identity still has logs
			found, err = HasLogs(dir)
		}
		if err != nil {
			return "", err
		} else if found {
			return entry.Name(), nil
		}
	}
	return "", nil
}

// isIdentity matches the files that identify a node or one of its disks, also unfinished ones.
func isIdentity(name string) bool {
	switch strings.TrimSuffix(name, segment.NewSuffix) {
	case "ringlog.properties", "ringlog.disk", "ringlog.medium", "ringlog.replace":
		return true
	}
	return false
}

// namesCluster reports whether a broker has written the file.
func namesCluster(path string) bool {
	content, _ := os.ReadFile(path) // the store does not have to be able to read the program's files
	return bytes.Contains(content, []byte("format.version=")) && bytes.Contains(content, []byte("\ncluster.id="))
}

// HasLogs reports whether an engine has left files in the subdirectory LogsName.
func HasLogs(dir string) (bool, error) {
	root := filepath.Join(dir, LogsName)
	entries, err := datadir.Read(root)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return false, nil
	}
	for _, entry := range entries {
		if _, _, ok := segment.ParseShardName(entry.Name()); ok {
			return true, nil
		}
		if entry.IsDir() && new(ID).UnmarshalText([]byte(entry.Name())) == nil {
			if unrelated, err := IsUnrelated(filepath.Join(root, entry.Name())); err != nil || !unrelated {
				return err == nil, err
			}
		}
	}
	return false, err
}

// IsUnrelated reports whether a directory with the name of a log has files, but none of a log. Programs use such names
// too, as for traces and digests.
func IsUnrelated(path string) (bool, error) {
	entries, err := datadir.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return len(entries) > 0 && !slices.ContainsFunc(entries, isLogFile), err
}

func isLogFile(entry fs.DirEntry) bool {
	name := strings.TrimSuffix(entry.Name(), segment.NewSuffix)
	_, _, _, hasOffset := segment.ParsePassName(name)
	return hasOffset || name == segment.ManifestName || segment.IsPrepared(name)
}

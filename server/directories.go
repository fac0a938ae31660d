package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/engine"
	"ringlog/internal/base/pauses"
	"ringlog/server/internal/nodedir"
)

const (
	metadataDirSetting = "metadata.log.dir"
	// lookupTimeout bounds the search for the metadata on one disk, and probeTimeout what startup does on it.
	lookupTimeout = 5 * time.Second
	probeTimeout  = 30 * time.Second
)

// Directories returns the directories that hold logs: LogDirs, or DataDir.
func (c *Config) Directories() []string {
	if len(c.LogDirs) > 0 {
		return c.LogDirs
	}
	return []string{c.DataDir}
}

// MetadataDirectory returns the directory that holds the node's identity and metadata, or that will. It reads
// the directories. A startup may first move the metadata from there: see Layout.
func (c *Config) MetadataDirectory() string {
	dirs := c.Directories()
	candidates := dirs
	if c.MetadataDir != "" {
		candidates = append([]string{c.MetadataDir}, dirs...)
	}
	for _, dir := range candidates {
		if _, err := within(lookupTimeout, func() (fs.FileInfo, error) { return os.Stat(filepath.Join(dir, nodedir.Properties)) }); err == nil {
			return dir
		}
	}
	if current := c.locateMetadata().current; current != nil { // in a directory that is no longer configured
		return current.path
	}
	if c.MetadataDir == "" {
		return dirs[0]
	}
	for _, dir := range dirs {
		if isWithin(c.MetadataDir, dir) {
			return dir
		}
	}
	// Earlier releases ignored the setting and had one directory. What started then must still start.
	if len(dirs) == 1 && (isWithin(dirs[0], c.MetadataDir) || !canFormat(c.MetadataDir)) {
		return dirs[0]
	}
	return c.MetadataDir
}

// canFormat reports whether dir is empty and writable, or can be created.
func canFormat(dir string) bool {
	used, err := HasData(dir)
	for errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		_, err = os.Stat(dir)
	}
	return !used && err == nil && unix.Access(dir, unix.W_OK) == nil
}

// resolveDirectories checks the list of directories, and makes DataDir the metadata directory.
func (r *resolved) resolveDirectories() error {
	dirs := r.Directories()
	r.DataDir, r.LogDirs = r.MetadataDirectory(), dirs
	if r.isController() { // it uses no other directory
		r.LogDirs = []string{r.DataDir}
	}
	switch {
	case slices.Contains(dirs, ""):
		return errors.New("data-dir is empty")
	case len(dirs) > engine.ShardsMax:
		return fmt.Errorf("data-dir: %d directories, at most %d are possible", len(dirs), engine.ShardsMax)
	}
	return checkDisjoint(dirs, r.DataDir)
}

// checkDisjoint rejects directories that are the same or nested. The metadata directory may be one of dirs.
func checkDisjoint(dirs []string, metadataDir string) error {
	if !slices.ContainsFunc(dirs, func(dir string) bool { return samePath(dir, metadataDir) }) {
		dirs = append(slices.Clone(dirs), metadataDir)
	}
	for i, a := range dirs {
		for _, b := range dirs[:i] {
			if isWithin(a, b) || isWithin(b, a) {
				return fmt.Errorf("data-dir: %s and %s are the same directory, or one contains the other", b, a)
			}
		}
	}
	return nil
}

// singleDirectory reports whether one directory is configured for both logs and metadata.
func (r *resolved) singleDirectory() bool {
	return len(r.LogDirs) == 1 && (samePath(r.LogDirs[0], r.DataDir) || realPath(r.LogDirs[0]) == realPath(r.DataDir))
}

func (r *resolved) directoryWarnings() []SettingWarning {
	if r.MetadataDir == "" || isWithin(r.MetadataDir, r.DataDir) {
		return nil
	}
	if plan, err := r.planMetadata(); err != nil || plan.unfinished != nil { // startup stops, or decides after that move
		return nil
	} else if plan.obstacle != nil {
		return []SettingWarning{*plan.obstacle}
	} else if plan.current != nil {
		return nil
	}
	return []SettingWarning{{metadataDirSetting, "it must name an empty, writable directory that does not contain data-dir",
		"cluster metadata is stored in " + r.DataDir + ", and is lost with that disk", "remove the setting, and include that directory in backups", true}}
}

func samePath(a, b string) bool { return absolute(a) == absolute(b) }

// absolute returns path unchanged if there is no working directory.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// realPath resolves the symbolic links in as much of path as exists.
func realPath(path string) string {
	path = absolute(path)
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(realPath(parent), filepath.Base(path))
	}
	return path
}

// within returns the result of f, which uses a disk that may hang. After the timeout, f goes on alone.
func within[T any](timeout time.Duration, f func() (T, error)) (T, error) {
	var value T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = f()
	}()
	if !pauses.Await(done, timeout) {
		var none T
		return none, fmt.Errorf("the disk has not responded for %v", timeout)
	}
	return value, err
}

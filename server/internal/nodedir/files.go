package nodedir

// The writers sync what they change. They differ in what a crash or a full disk leaves:
//
//	ReplaceFile         the old or the new content; needs free space
//	ReplaceOrOverwrite  the same, but on a full disk it writes over the old content, and never leaves an empty file
//	ReplaceOrEmpty      the same, but it leaves an empty file rather than the old content
//	Overwrite           keeps the inode, and needs no space; a crash may mix old and new content
//	Append              a crash may tear the addition, so readers skip lines that they cannot parse
//	Mark                for files that count by their existence

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
)

// smallFileMax bounds what ReadSmall returns.
const smallFileMax = 1 << 20

// wrap returns nil for nil. Errors have the prefix of the package that users see.
func wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("server: %w", err)
}

// ReadSmall returns the beginning of a file that is short unless it is corrupt.
func ReadSmall(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(file, smallFileMax))
	if err = errors.Join(err, file.Close()); err != nil {
		return "", wrap(err)
	}
	return string(text), nil
}

// WriteFile creates or truncates a file and syncs its content. The caller syncs the directory.
func WriteFile(path, text string) error { return write(path, os.O_CREATE|os.O_TRUNC, text) }

func write(path string, flags int, text string) error {
	file, err := os.OpenFile(path, flags|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Sync(), file.Close())
}

// Sync makes the names in dir durable.
func Sync(dir string) error { return wrap(datadir.Sync(dir)) }

// Mark creates a file without a temporary name.
func Mark(dir, name, text string) error {
	if err := WriteFile(filepath.Join(dir, name), text); err != nil {
		return wrap(err)
	}
	return Sync(dir)
}

// ReplaceFile replaces a file atomically.
func ReplaceFile(dir, name, text string) error {
	path := filepath.Join(dir, name)
	if err := WriteFile(path+Unfinished, text); err != nil {
		return wrap(err)
	}
	if err := os.Rename(path+Unfinished, path); err != nil {
		return wrap(err)
	}
	return Sync(dir)
}

// ReplaceOrOverwrite is for a file whose readers ignore what follows its content. It syncs even a file that has the
// text, which an interrupted attempt may have left unsynced.
func ReplaceOrOverwrite(dir, name, text string) error {
	err := ReplaceFile(dir, name, text)
	if err != nil && overwriteExisting(dir, name, text, (*os.File).Sync) == nil {
		return nil
	}
	return err
}

func overwriteExisting(dir, name, text string, fsync func(*os.File) error) error {
	path := filepath.Join(dir, name)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if old, _ := ReadSmall(path); !strings.HasPrefix(old, text) { // a copy-on-write file system needs space for any write
		_, err = file.WriteString(text)
	}
	return errors.Join(err, fsync(file), file.Close(), Sync(dir))
}

// ReplaceOrEmpty is for a file whose old content would do more harm than none.
func ReplaceOrEmpty(dir, name, text string) error {
	if ReplaceFile(dir, name, text) == nil {
		return nil
	}
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	size := len(text)
	if _, err = file.WriteString(text); err != nil {
		size = 0
	}
	return errors.Join(err, file.Truncate(int64(size)), file.Sync(), file.Close())
}

// Overwrite writes over the beginning of a file, which it creates if necessary. It calls text once the file exists.
func Overwrite(dir, name string, text func(path string) string) error {
	path := filepath.Join(dir, name)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text(path))
	return errors.Join(err, file.Sync(), file.Close(), Sync(dir))
}

// Append adds to a file, which it creates if necessary.
func Append(dir, name, text string) error {
	path := filepath.Join(dir, name)
	info, err := os.Stat(path)
	hadContent := err == nil && info.Size() > 0
	if err := write(path, os.O_CREATE|os.O_APPEND, text); err != nil || hadContent {
		return err
	}
	return Sync(dir)
}

// Remove deletes a file, which may be missing.
func Remove(dir, name string) error {
	if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return wrap(err)
	}
	return Sync(dir)
}

// Make creates a directory and its parents.
func Make(path string) error { return wrap(datadir.Make(path)) }

// ParseID returns the zero id for text that is not an id in hex.
func ParseID(text string) (id meta.LogID) {
	if raw, err := hex.DecodeString(text); err == nil && len(raw) == len(id) {
		id = meta.LogID(raw)
	}
	return id
}

// ReadIDs reads a file with one id per line, which may be missing.
func ReadIDs(dir, name string) (map[meta.LogID]bool, error) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, wrap(err)
	}
	ids := map[meta.LogID]bool{}
	for id := range strings.FieldsSeq(string(text)) {
		ids[ParseID(id)] = true
	}
	return ids, nil
}

// WriteIDs replaces such a file, or removes it if there are no ids.
func WriteIDs(dir, name string, ids []meta.LogID) error {
	var lines strings.Builder
	for _, id := range ids {
		if id != (meta.LogID{}) {
			lines.WriteString(id.String() + "\n")
		}
	}
	if lines.Len() == 0 {
		return Remove(dir, name)
	}
	return ReplaceFile(dir, name, lines.String())
}

// AddIDs adds to such a file.
func AddIDs(dir, name string, more []meta.LogID) error {
	ids, err := ReadIDs(dir, name)
	if err != nil {
		return err
	}
	for _, id := range more {
		ids[id] = true
	}
	return WriteIDs(dir, name, slices.Collect(maps.Keys(ids)))
}

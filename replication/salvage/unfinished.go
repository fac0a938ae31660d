package salvage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
)

// unfinishedName is a file in the directory of a log that is being copied from a lost one. It has the id of that.
const unfinishedName = "unfinished"

// MarkUnfinished durably records that the log in directory has only records of source, and that no metadata may list it yet.
func MarkUnfinished(directory string, source meta.LogID) error {
	if directory == "" { // the disk is simulated
		return nil
	}
	file, err := os.Create(filepath.Join(directory, unfinishedName))
	if err != nil {
		return err
	}
	_, err = file.Write(source[:])
	if err := syncAndClose(file, err); err != nil {
		return err
	}
	return datadir.Sync(directory)
}

// MarkFinished durably removes the mark, if there is one.
func MarkFinished(directory string) error {
	if directory == "" {
		return nil
	}
	if err := os.Remove(filepath.Join(directory, unfinishedName)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return datadir.Sync(directory)
}

// Unfinished returns the source of a log that has a readable mark.
func Unfinished(directory string) (source meta.LogID, marked bool) {
	text, err := os.ReadFile(filepath.Join(directory, unfinishedName))
	copy(source[:], text)
	return source, err == nil && len(text) == len(source)
}

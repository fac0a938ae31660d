// Package storedir owns the directory of package engine/store: which entries it has, and the catalog that names its logs.
// Brokers and dump use it to recognize such a directory. docs/internals/format/store.md describes the format.
//
// This package is implementation, and can change in any release.
package storedir

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
)

// The entries of a store's directory, besides the lock.
const (
	CatalogName = "ringlog.store"
	LogsName    = "logs"
	// spareName becomes the next catalog. It keeps its blocks in between, so that a log can be deleted on a full disk.
	spareName = CatalogName + ".spare"
)

// Catalog has the logs by name.
type Catalog map[string]Entry

// Entry is what the engine does not store about a log.
type Entry struct {
	ID              ID    `json:"id"`
	RetentionMillis int64 `json:"retention_ms,omitempty"`
	RetentionBytes  int64 `json:"retention_bytes,omitempty"`
	// Deleted says that the log's files are to be removed.
	Deleted bool `json:"deleted,omitempty"`
	// Rewrite is set during a truncation inside a batch.
	Rewrite *Rewrite `json:"rewrite,omitempty"`
}

// Rewrite is the part of a batch that a truncation keeps. The engine removes whole batches, so it is appended again.
type Rewrite struct {
	Batch []byte `json:"batch"`
	// Start is the log's start offset, which may lie inside the batch.
	Start int64 `json:"start"`
}

// ID is a log's id in the engine.
type ID [16]byte

// MarshalText returns the name of the log's directory.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText is the inverse of MarshalText.
func (id *ID) UnmarshalText(text []byte) error {
	raw, err := hex.AppendDecode(nil, text)
	if err != nil || len(raw) != len(id) {
		return fmt.Errorf("invalid log id %q", text)
	}
	*id = ID(raw)
	return nil
}

// Is reports whether dir is or was a store's.
func Is(dir string) bool {
	exists := func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	}
	return exists(CatalogName) || exists(spareName)
}

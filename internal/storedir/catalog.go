// Package storedir owns the directory of package engine/store: which entries it has, and the catalog that names its logs.
// Brokers and dump use it to recognize such a directory. docs/format/store.md describes the format.
package storedir

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
)

// The entries of a store's directory, besides the lock.
const (
	CatalogName = "ringlog.store"
	LogsName    = "logs"
	// spareName becomes the next catalog. It keeps its blocks in between, so that a log can be deleted on a full disk.
	spareName = CatalogName + ".spare"
)

const (
	version     = 1
	headerText  = "ringlog store %d crc32c %08x\n"
	spareMargin = 4096
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrUnsynced is wrapped by an error of Write that leaves open which catalog a crash would keep.
var ErrUnsynced = errors.New("the catalog was replaced, but not synced")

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

// Read returns the catalog of dir. The error matches fs.ErrNotExist, segment.ErrCorrupt or segment.ErrNewerFormat.
func Read(dir string) (Catalog, error) {
	path := filepath.Join(dir, CatalogName)
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var found int
	var checksum uint32
	header, body, _ := bytes.Cut(content, []byte("\n"))
	if _, err := fmt.Sscanf(string(header)+"\n", headerText, &found, &checksum); err != nil || found < 1 {
		return nil, &segment.CorruptError{File: path, Reason: "invalid header"}
	}
	if found > version {
		return nil, fmt.Errorf("%w: %s has version %d", segment.ErrNewerFormat, path, found)
	}
	catalog := Catalog{}
	if crc32.Checksum(body, castagnoli) != checksum || json.Unmarshal(body, &catalog) != nil {
		return nil, &segment.CorruptError{File: path, Reason: "checksum mismatch or invalid content"}
	}
	return catalog, nil
}

// Write replaces the catalog of dir atomically and durably. After any error but ErrUnsynced, the old one stays.
func (c Catalog) Write(dir string) error {
	body, err := json.MarshalIndent(c, "", " ")
	if err != nil {
		return err
	}
	body = append(body, '\n')
	content := append(fmt.Appendf(nil, headerText, version, crc32.Checksum(body, castagnoli)), body...)
	spare := filepath.Join(dir, spareName)
	if err := overwrite(spare, content); err != nil {
		return err
	}
	if err := os.Rename(spare, filepath.Join(dir, CatalogName)); err != nil {
		return err
	}
	if err := datadir.Sync(dir); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsynced, err)
	}
	_ = os.WriteFile(spare, make([]byte, len(content)+spareMargin), fileMode) // without it, the next write needs free space
	return nil
}

const fileMode fs.FileMode = 0o600

// overwrite stores content in the blocks that the file has.
func overwrite(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, fileMode)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Truncate(int64(len(content))), file.Sync(), file.Close())
}

package storedir

// A change is committed in two steps, each with an fsync: its line is appended, and then the header is overwritten with the
// new length and checksum. The header lies in one sector, so a crash keeps the old or the new one. Whatever follows the
// length was never acknowledged, and any fault below it is corruption.
//
// The whole catalog is written to the spare instead if it is mostly outdated lines, or if the append fails, as on a full
// disk or with a file of version 1. See spare.go.

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
)

const (
	fileMode fs.FileMode = 0o600
	// outdatedBytesMin keeps a small catalog from being rewritten at every other change.
	outdatedBytesMin = 64 << 10
)

// ErrUnsynced is wrapped by an error of Commit or Write that leaves open which catalog a crash would keep.
// The Writer may then only be closed, since its spare may be that catalog.
var ErrUnsynced = errors.New("the catalog was changed, but not synced")

// A Writer changes the catalog of a directory. Calls of Commit must not overlap.
type Writer struct {
	root        *os.Root
	logs        fs.FileInfo // of LogsName when the Writer was opened, or nil
	catalog     fs.FileInfo // of the file as the Writer has left it, or nil
	header      header
	mustRewrite bool // the file must be replaced, because an append has failed for another reason than a full disk

	mutex     sync.Mutex
	entries   Catalog
	liveBytes int64 // of the lines of entries
}

// OpenWriter reads the catalog of dir and makes its content durable. The caller has synced dir. The errors are those of Read.
func OpenWriter(dir string) (*Writer, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	w := &Writer{root: root}
	w.logs, _ = root.Lstat(LogsName) // nil if there is none to watch
	if err := w.load(filepath.Join(dir, CatalogName)); err != nil {
		return nil, errors.Join(err, root.Close())
	}
	w.reserve()
	w.noteFile()
	return w, nil
}

func (w *Writer) load(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	var content bytes.Buffer
	if _, err := content.ReadFrom(file); err != nil {
		return err
	}
	if w.entries, w.header, err = decode(path, content.Bytes()); err != nil {
		return err
	}
	w.liveBytes = int64(len(w.entries.lines()))
	return file.Sync() // a killed process may have left a header that a power cut would undo
}

// Close releases the directory.
func (w *Writer) Close() error { return w.root.Close() }

// Entry returns the committed entry of a log, or the zero value.
func (w *Writer) Entry(name string) Entry {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.entries[name]
}

// Forget drops the entry of a deleted log from the next rewrite.
func (w *Writer) Forget(name string) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.liveBytes -= w.lineBytes(name)
	delete(w.entries, name)
}

// lineBytes returns the size of a log's line, or 0. The caller holds the mutex.
func (w *Writer) lineBytes(name string) int64 {
	if entry, ok := w.entries[name]; ok {
		return int64(len(line(name, entry)))
	}
	return 0
}

// Commit adds or replaces entries, atomically and durably. After any error but ErrUnsynced, nothing has changed.
func (w *Writer) Commit(changes Catalog) error {
	if err := w.checkOwned(); err != nil {
		return err
	}
	defer w.noteFile()
	lines := changes.lines()
	if err := w.store(changes, lines); err != nil {
		return err
	}
	w.mutex.Lock()
	w.liveBytes += int64(len(lines))
	for name, entry := range changes {
		w.liveBytes -= w.lineBytes(name)
		w.entries[name] = entry
	}
	w.mutex.Unlock()
	w.reserve()
	return nil
}

// Restore writes the catalog again if another program has removed or changed it, and reports whether it did. The errors are
// those of Commit, with which it must not overlap.
func (w *Writer) Restore() (restored bool, err error) {
	if err := w.checkOwned(); errors.Is(err, segment.ErrCorrupt) {
		return false, err
	} else if err != nil {
		return false, nil // the next write reports a failing disk
	}
	switch found, err := w.root.Lstat(CatalogName); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return false, nil
	case os.SameFile(found, w.catalog) && found.Size() == w.catalog.Size() && found.ModTime().Equal(w.catalog.ModTime()):
		return false, nil
	case w.catalog != nil && w.isIntact(): // touch and backup tools set the times of files
		w.catalog = found
		return false, nil
	}
	if err := w.rewrite(nil); err != nil {
		return false, err
	}
	w.reserve()
	w.noteFile()
	return true, nil
}

// isIntact reports whether the file has exactly the committed entries.
func (w *Writer) isIntact() bool {
	content, err := w.root.ReadFile(CatalogName)
	if err != nil {
		return false
	}
	_, found, err := decode(CatalogName, content)
	return err == nil && found == w.header
}

func (w *Writer) noteFile() {
	w.catalog, _ = w.root.Lstat(CatalogName) // after an error, Restore writes it again
}

// checkOwned fails once the directory was emptied, because its catalog may belong to a new store by now.
func (w *Writer) checkOwned() error {
	if w.logs == nil {
		return nil
	}
	logs, err := w.root.Lstat(LogsName)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(logs, w.logs) {
		return &segment.CorruptError{File: filepath.Join(w.root.Name(), LogsName), Reason: "removed or replaced while the store is open"}
	}
	return err
}

func (w *Writer) store(changes Catalog, lines []byte) error {
	if w.mustRewrite {
		return w.rewrite(changes)
	}
	if w.mostlyOutdated(changes) {
		if err := w.rewrite(changes); !datadir.IsFull(err) || errors.Is(err, ErrUnsynced) {
			return err
		}
	}
	err := w.append(lines)
	if err == nil || errors.Is(err, ErrUnsynced) {
		return err
	}
	w.mustRewrite = !datadir.IsFull(err)
	return w.rewrite(changes)
}

// mostlyOutdated reports whether most of the file is outdated once it has the changes.
func (w *Writer) mostlyOutdated(changes Catalog) bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	live := w.liveBytes
	for name := range changes {
		live -= w.lineBytes(name)
	}
	return w.header.length-live > max(live, outdatedBytesMin)
}

func (w *Writer) append(lines []byte) error {
	file, err := w.openUnchanged()
	if err != nil {
		return err
	}
	defer file.Close() // the fsyncs report the errors
	end := headerBytes + w.header.length
	if err := writeDurably(file, lines, end); err != nil {
		_ = shrink(file, max(end, w.currentReserve())) // the part that was written may have filled the disk
		return err
	}
	next := w.header.with(lines)
	if err := writeDurably(file, next.encode(), 0); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsynced, err)
	}
	w.header = next
	return nil
}

// openUnchanged opens the catalog for writing. It fails for a file of version 1, and for one that was shortened or replaced
// while the store is open.
func (w *Writer) openUnchanged() (*os.File, error) {
	file, err := w.root.OpenFile(CatalogName, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := w.checkUnchanged(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (w *Writer) checkUnchanged(file *os.File) error {
	found := make([]byte, headerBytes)
	if _, err := file.ReadAt(found, 0); err != nil {
		return err
	}
	if !bytes.Equal(found, w.header.encode()) {
		return errors.New("unexpected header")
	}
	_, err := file.ReadAt(found[:1], headerBytes+w.header.length-1)
	return err
}

func writeDurably(file *os.File, content []byte, position int64) error {
	if _, err := file.WriteAt(content, position); err != nil {
		return err
	}
	return file.Sync()
}

// rewrite replaces the file by one that has a line for each entry.
func (w *Writer) rewrite(changes Catalog) error {
	w.mutex.Lock()
	next := maps.Clone(w.entries)
	w.mutex.Unlock()
	maps.Copy(next, changes)
	lines := next.lines()
	h := header{}.with(lines)
	reserve := reserveBytes(h.length, len(next))

	dir, err := w.root.Open(".") // before the rename, after which a lack of descriptors could not be undone
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := w.overwriteSpare(append(h.encode(), lines...), reserve); err != nil {
		return err
	}
	if err := w.installSpare(dir); err != nil {
		return err
	}
	if err := dir.Sync(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsynced, err)
	}
	w.header, w.mustRewrite = h, false
	_ = w.overwriteSpare(nil, reserve) // an outdated catalog must not pass for a backup, as it could repeat a truncation
	return nil
}

// Write replaces the catalog of dir atomically and durably. After any error but ErrUnsynced, the old one stays.
func (c Catalog) Write(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	w := Writer{root: root, entries: Catalog{}, mustRewrite: true}
	return errors.Join(w.Commit(c), w.Close())
}

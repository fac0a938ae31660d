package storedir

// A full disk must not keep a program from deleting a log or setting its retention. So the catalog and its spare are each
// padded to the size that a rewrite can need, and exchange their names after one. Neither frees its blocks, because another
// writer could take them first, and a reader that has the old file open would delay their release. Blocks that are
// preallocated past the end would not do: ext4 frees them when a write fails.

import (
	"bytes"
	"errors"
	"os"
)

const (
	blockBytes = 4096
	// spareMargin is the room for logs that are created while the reserve cannot grow.
	spareMargin = blockBytes
	// entryGrowthMax is by how much retention and deletion can lengthen a line.
	entryGrowthMax = 88
)

// reserveBytes returns the space that each of the two files keeps. It is whole blocks, so that few commits change it.
func reserveBytes(lineBytes int64, entries int) int64 {
	needed := headerBytes + lineBytes + int64(entries)*entryGrowthMax + spareMargin
	return (needed + blockBytes - 1) / blockBytes * blockBytes
}

func (w *Writer) currentReserve() int64 {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return reserveBytes(w.liveBytes, len(w.entries))
}

// reserve makes both files large enough for a rewrite. If it fails, they keep the space that they have.
func (w *Writer) reserve() {
	size := w.currentReserve()
	if spare, err := w.root.OpenFile(spareName, os.O_CREATE|os.O_WRONLY, fileMode); err == nil {
		defer spare.Close()
		_ = pad(spare, size)
	}
	if catalog, err := w.openUnchanged(); err == nil {
		defer catalog.Close()
		_ = pad(catalog, size)
	}
}

// overwriteSpare stores content in the blocks that the spare has, and frees those past the reserve. If content does not
// fit, the spare keeps its size.
func (w *Writer) overwriteSpare(content []byte, reserve int64) error {
	file, err := w.root.OpenFile(spareName, os.O_CREATE|os.O_WRONLY, fileMode)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return errors.Join(err, file.Close())
	}
	padded := padding(max(int64(len(content)), min(info.Size(), reserve)))
	copy(padded, content)
	if _, err := file.Write(padded); err != nil {
		return errors.Join(err, shrink(file, info.Size()), file.Close())
	}
	return errors.Join(shrink(file, int64(len(padded))), file.Sync(), file.Close())
}

// installSpare gives the spare the catalog's name. The old catalog becomes the spare, unless that could fail later rewrites.
func (w *Writer) installSpare(dir *os.File) error {
	if w.catalogIsReusable() {
		if err := exchange(dir, spareName, CatalogName); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return w.root.Rename(spareName, CatalogName)
}

func (w *Writer) catalogIsReusable() bool {
	if w.mustRewrite {
		return false
	}
	file, err := w.openUnchanged()
	return err == nil && file.Close() == nil
}

func padding(size int64) []byte { return bytes.Repeat([]byte(" "), int(size)) }

// pad lengthens a file that is smaller than size.
func pad(file *os.File, size int64) error {
	info, err := file.Stat()
	if err != nil || info.Size() >= size {
		return err
	}
	_, err = file.WriteAt(padding(size-info.Size()), info.Size())
	return err
}

// shrink truncates a file that is larger than size.
func shrink(file *os.File, size int64) error {
	info, err := file.Stat()
	if err != nil || info.Size() <= size {
		return err
	}
	return file.Truncate(size)
}

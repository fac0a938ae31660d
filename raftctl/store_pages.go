package raftctl

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"go.etcd.io/bbolt"
)

// The layout of bbolt's file format 2, in the byte order of the machine:
//
//	page            id (8), type (2), element count (2), overflow pages (4), elements, keys and values
//	branch element  position (4), key size (4), child page (8)
//	leaf element    flags (4), position (4), key size (4), value size (4)
//	bucket value    root page (8), sequence (8), and a leaf page if the root is 0
const (
	pageHeaderBytes   = 16
	pageElementBytes  = 16
	bucketHeaderBytes = 16
	branchPage        = 1
	leafPage          = 2
	bucketFlag        = 1
	firstDataPage     = 2
)

// checkPages validates the page tree, which no checksum covers. bbolt trusts it: a flipped bit can hide entries, make
// a cursor loop, or crash the goroutine that lists the free pages. Tx.Check starts that goroutine too.
func checkPages(tx *bbolt.Tx, file io.ReaderAt) error {
	size := int64(tx.DB().Info().PageSize)
	tree := pageTree{file: file, pageBytes: size, seen: make([]bool, tx.Size()/size)}
	return tree.visit(uint64(tx.Cursor().Bucket().RootPage()), nil, &bucketWalk{holdsBuckets: true})
}

type pageTree struct {
	file      io.ReaderAt
	pageBytes int64
	seen      []bool // by page id
}

// bucketWalk is the progress through the leaves of one bucket.
type bucketWalk struct {
	holdsBuckets bool
	lastKey      []byte
}

type pageElement struct {
	key, value []byte
	flags      uint32 // in a leaf
	child      uint64 // in a branch
}

// visit checks a page and those below it. firstKey is its key in the parent, or nil for a root.
func (t *pageTree) visit(id uint64, firstKey []byte, walk *bucketWalk) error {
	page, err := t.read(id)
	if err == nil {
		err = t.check(page, firstKey, walk)
	}
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// read returns a page with its overflow pages, once.
func (t *pageTree) read(id uint64) ([]byte, error) {
	if id < firstDataPage || id >= uint64(len(t.seen)) {
		return nil, errors.New("outside the file")
	}
	var header [pageHeaderBytes]byte
	if _, err := t.file.ReadAt(header[:], int64(id)*t.pageBytes); err != nil {
		return nil, err
	}
	end := id + 1 + uint64(binary.NativeEndian.Uint32(header[12:]))
	if binary.NativeEndian.Uint64(header[:]) != id || end > uint64(len(t.seen)) {
		return nil, errors.New("invalid header")
	}
	for next := id; next < end; next++ {
		if t.seen[next] {
			return nil, errors.New("used twice")
		}
		t.seen[next] = true
	}
	page := make([]byte, int64(end-id)*t.pageBytes)
	_, err := t.file.ReadAt(page, int64(id)*t.pageBytes)
	return page, err
}

func (t *pageTree) check(page, firstKey []byte, walk *bucketWalk) error {
	elements, branch, err := parsePage(page)
	if err != nil {
		return err
	}
	if firstKey != nil && len(elements) > 0 && !bytes.Equal(elements[0].key, firstKey) {
		return errors.New("its first key differs from the one in its parent")
	}
	for _, element := range elements {
		if branch {
			err = t.visit(element.child, element.key, walk)
		} else {
			err = t.checkLeafElement(element, walk)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *pageTree) checkLeafElement(element pageElement, walk *bucketWalk) error {
	if bytes.Compare(element.key, walk.lastKey) <= 0 {
		return errors.New("keys are out of order")
	}
	walk.lastKey = element.key
	if !walk.holdsBuckets && element.flags == 0 {
		return nil
	}
	if !walk.holdsBuckets || element.flags != bucketFlag || len(element.value) < bucketHeaderBytes {
		return errors.New("invalid element type")
	}
	root, inline := binary.NativeEndian.Uint64(element.value), element.value[bucketHeaderBytes:]
	switch {
	case root == 0:
		return t.check(inline, nil, &bucketWalk{})
	case len(inline) > 0:
		return errors.New("an inline bucket has a root page")
	}
	return t.visit(root, nil, &bucketWalk{})
}

// parsePage requires keys and values to follow the elements without gaps, as bbolt writes them. That exposes a wrong count.
func parsePage(page []byte) (elements []pageElement, branch bool, err error) {
	if len(page) < pageHeaderBytes {
		return nil, false, errors.New("truncated header")
	}
	order := binary.NativeEndian
	kind, count := order.Uint16(page[8:]), int64(order.Uint16(page[10:]))
	branch = kind == branchPage
	elementsEnd := pageHeaderBytes + count*pageElementBytes
	switch {
	case !branch && kind != leafPage:
		return nil, false, errors.New("invalid page type")
	case elementsEnd > int64(len(page)), count == 0 && (branch || len(bytes.Trim(page[pageHeaderBytes:], "\x00")) > 0):
		return nil, false, errors.New("invalid element count")
	}
	next := elementsEnd
	for at := int64(pageHeaderBytes); at < elementsEnd; at += pageElementBytes {
		var element pageElement
		var position, keyBytes, valueBytes uint32
		if raw := page[at:]; branch {
			position, keyBytes, element.child = order.Uint32(raw), order.Uint32(raw[4:]), order.Uint64(raw[8:])
		} else {
			element.flags, position, keyBytes, valueBytes = order.Uint32(raw), order.Uint32(raw[4:]), order.Uint32(raw[8:]), order.Uint32(raw[12:])
		}
		keyEnd := next + int64(keyBytes)
		valueEnd := keyEnd + int64(valueBytes)
		if at+int64(position) != next || valueEnd > int64(len(page)) {
			return nil, false, errors.New("invalid element position")
		}
		element.key, element.value, next = page[next:keyEnd], page[keyEnd:valueEnd], valueEnd
		elements = append(elements, element)
	}
	return elements, branch, nil
}

package salvage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"syscall"

	"ringlog/record"
)

const (
	readBytes  = 1 << 20
	blockBytes = 4096
	// batchBytesMax bounds the memory for one batch, as recovery does.
	batchBytesMax = 256 << 20
	// magicAt is the position of the magic byte in a batch.
	magicAt = 16
)

// errStop ends a visit early, without a failure.
var errStop = errors.New("salvage: stop")

// place is where a batch begins in a file.
type place struct {
	Offset   int64 `json:"offset"`
	Position int64 `json:"position"`
}

// scanFile visits the intact batches of a file from start on, below the offset limit. It skips corrupt bytes, and takes
// a missing file for an empty one. The batch is valid until visit returns.
func scanFile(path string, start place, limit int64, visit func(batch record.Batch, position int64) error) error {
	return scanPrefix(path, math.MaxInt64, start, limit, visit)
}

// scanPrefix is scanFile for the batches that begin in the first size bytes of a file.
func scanPrefix(path string, size int64, start place, limit int64, visit func(batch record.Batch, position int64) error) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	s := scanner{file: file, size: info.Size(), searchEnd: min(size, info.Size())}
	for at := start; at.Offset < limit; {
		batch := s.batchAt(at.Position)
		// The checksum omits the base offset, so only the previous batch confirms it.
		if batch == nil || batch.BaseOffset() != at.Offset {
			if at.Position, batch = s.search(at.Position+1, at.Offset, limit); batch == nil {
				break
			}
		}
		if err := visit(batch, at.Position); err != nil {
			return err
		}
		at = place{Offset: batch.LastOffset() + 1, Position: at.Position + int64(len(batch))}
	}
	return s.err
}

// scanner reads a file through a window. After the first failure it finds nothing more.
type scanner struct {
	file io.ReaderAt
	size int64
	// searchEnd is the position from which no batch is searched for.
	searchEnd int64
	window    []byte
	at        int64 // position of window
	err       error
}

// view returns at least size bytes from position on, or nil if the file ends before.
func (s *scanner) view(position int64, size int) []byte {
	end := position + int64(size)
	if s.err != nil || end > s.size {
		return nil
	}
	if position < s.at || end > s.at+int64(len(s.window)) {
		length := int(min(max(int64(size), min(readBytes, s.searchEnd-position)), s.size-position))
		if cap(s.window) < length {
			s.window = make([]byte, length)
		}
		s.window, s.at = s.window[:length], position
		if s.err = s.fill(s.window, position); s.err != nil {
			return nil
		}
	}
	return s.window[position-s.at:]
}

// fill reads data. A block that the device fails to read twice reads as zeros, so it counts as corruption.
func (s *scanner) fill(data []byte, position int64) error {
	if n, err := s.file.ReadAt(data, position); err == io.EOF { // the engine has given back reserved space
		clear(data[n:])
		return nil
	} else if !errors.Is(err, syscall.EIO) {
		return err
	}
	for len(data) > 0 {
		block := data[:min(len(data), blockBytes-int(position%blockBytes))]
		if _, err := s.file.ReadAt(block, position); errors.Is(err, syscall.EIO) {
			clear(block)
		} else if err != nil {
			return err
		}
		data, position = data[len(block):], position+int64(len(block))
	}
	return nil
}

// batchAt returns the intact batch at position, or nil.
func (s *scanner) batchAt(position int64) record.Batch {
	view := s.view(position, record.HeaderBytes)
	if view == nil {
		return nil
	}
	header := record.Batch(view)
	size, count := header.SizeBytes(), header.RecordCount()
	if header.Magic() != record.Magic || size < record.HeaderBytes || size > batchBytesMax || count < 0 || count-1 > header.LastOffsetDelta() {
		return nil
	}
	batch, _, err := record.Next(s.view(position, size))
	if err != nil || batch.Check() != nil {
		return nil
	}
	return batch
}

// search returns the first intact batch from position on that begins in the offsets [from, limit), or nil.
func (s *scanner) search(position, from, limit int64) (int64, record.Batch) {
	for ; ; position++ {
		if position >= s.searchEnd {
			return position, nil
		}
		view := s.view(position, record.HeaderBytes)
		if view == nil {
			return position, nil
		}
		candidates := view[magicAt : len(view)-record.HeaderBytes+magicAt+1]
		skip := bytes.IndexByte(candidates, record.Magic)
		if skip < 0 {
			position += int64(len(candidates) - 1)
			continue
		}
		position += int64(skip)
		if base := int64(binary.BigEndian.Uint64(view[skip:])); from <= base && base < limit && base-from <= math.MaxInt32 {
			if batch := s.batchAt(position); batch != nil {
				return position, batch
			}
		}
	}
}

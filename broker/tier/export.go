package tier

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/record"
)

// objectBytesMax bounds the search for an object's size.
const objectBytesMax = 1 << 36

// SegmentsOf lists all segments that a store has under a cluster id, by topic id, partition and offset.
func SegmentsOf(ctx context.Context, store objstore.Store, clusterID string) ([]HeldSegment, error) {
	objects, err := store.List(ctx, clusterID+"/")
	if err != nil {
		return nil, err
	}
	keys := map[objectID]string{}
	for _, object := range objects {
		if id, ok := parseObject(object); ok && id.Base >= 0 {
			keys[id] = object.Key
		}
	}
	var segments []HeldSegment
	for _, id := range slices.SortedFunc(maps.Keys(keys), compareObjectIDs) {
		segments = append(segments, HeldSegment{Topic: hex.EncodeToString(id.Topic[:]), Partition: id.Partition, FirstOffset: id.Base, Key: keys[id]})
	}
	return segments, nil
}

// ExportSegment visits the batches of a segment object that a read-committed consumer would get. They are valid until
// visit returns. It needs no catalogue, and reads the object twice, because the aborted transactions come last.
func ExportSegment(ctx context.Context, store objstore.Store, key string, visit func(record.Batch) error) error {
	object := storedObject{ctx, store, key}
	x, size, err := object.index()
	if err != nil {
		return err
	}
	_, err = object.scan(size, func(batch record.Batch) error {
		isAborted := func(t engine.AbortedTxn) bool {
			return t.ProducerID == batch.ProducerID() && t.First <= batch.BaseOffset() && batch.BaseOffset() <= t.Last
		}
		if batch.Control() || batch.Transactional() && slices.ContainsFunc(x.aborted, isAborted) {
			return nil
		}
		return visit(batch)
	})
	return err
}

type storedObject struct {
	ctx   context.Context
	store objstore.Store
	key   string
}

// readAttemptsMax is above 1 because checking segments takes dozens of requests, all of which must succeed.
const readAttemptsMax = 3

// ReadAt implements io.ReaderAt for ranges within the object.
func (o storedObject) ReadAt(dst []byte, position int64) (int, error) {
	for attempt := 1; ; attempt++ {
		err := o.store.ReadAt(o.ctx, o.key, dst, position)
		if err == nil {
			return len(dst), nil
		}
		if attempt == readAttemptsMax || errors.Is(err, objstore.ErrMissing) || errors.Is(err, context.DeadlineExceeded) || o.ctx.Err() != nil {
			return 0, err
		}
	}
}

// size finds the first byte that cannot be read, because a Store reports no sizes.
func (o storedObject) size() (size int64, failure error) {
	for step := int64(objectBytesMax); step > 0 && failure == nil; step /= 2 {
		if _, err := o.ReadAt(make([]byte, 1), size+step-1); err == nil {
			size += step
		} else if !errors.Is(err, objstore.ErrMissing) {
			failure = err
		}
	}
	if failure == nil && size == 0 {
		failure = fmt.Errorf("%s: %w", o.key, objstore.ErrMissing)
	}
	return size, failure
}

// scan checks and visits the batches, and returns the position of the index frame.
func (o storedObject) scan(size int64, visit func(record.Batch) error) (position int64, _ error) {
	reader := bufio.NewReaderSize(io.NewSectionReader(o, 0, size), blockBytes)
	var data []byte
	for {
		prefix, err := reader.Peek(record.PrefixBytes)
		if errors.Is(err, io.EOF) {
			return position, fmt.Errorf("%w: object %s ends at byte %d without an index", engine.ErrCorrupt, o.key, size)
		} else if err != nil {
			return position, fmt.Errorf("object %s at byte %d: %w", o.key, position, err)
		}
		if bytes.HasPrefix(prefix, newFrame()) { // as a base offset, that would be above 2^62
			return position, nil
		}
		length := record.PrefixBytes + int64(binary.BigEndian.Uint32(prefix[record.PrefixBytes-4:]))
		if length > size-position {
			return position, fmt.Errorf("%w: object %s: the batch at byte %d exceeds it", engine.ErrCorrupt, o.key, position)
		}
		data = slices.Grow(data[:0], int(length))[:length]
		if _, err := io.ReadFull(reader, data); err != nil {
			return position, err
		}
		batch, _, err := record.Next(data)
		if err == nil {
			err = batch.Check()
		}
		if err != nil {
			return position, fmt.Errorf("%w: object %s at byte %d: %w", engine.ErrCorrupt, o.key, position, err)
		}
		if err := visit(batch); err != nil {
			return position, err
		}
		position += length
	}
}

// index checks all batches and reads the index frame after them, whose length follows from its two counts.
func (o storedObject) index() (x index, size int64, err error) {
	if size, err = o.size(); err != nil {
		return x, 0, err
	}
	position, err := o.scan(size, func(record.Batch) error { return nil })
	if err != nil {
		return x, 0, err
	}
	rest := make([]byte, size-position)
	if _, err := o.ReadAt(rest, position); err != nil {
		return x, 0, err
	}
	length := len(newFrame())
	for _, entryBytes := range []int{binary.Size(block{}), binary.Size(engine.AbortedTxn{})} {
		if length+countBytes <= len(rest) {
			length += countBytes + entryBytes*int(binary.LittleEndian.Uint32(rest[length:]))
		}
	}
	r := openFrame(o.key, rest[:min(length+crc32.Size, len(rest))])
	x = index{readList[block](r), readList[engine.AbortedTxn](r)}
	return x, size, r.err
}

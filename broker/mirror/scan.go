package mirror

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"sync"

	"ringlog/record"
)

// decoding lets all fetchers use one decompressor, which takes megabytes whatever its input. They decode few batches.
var decoding sync.Mutex

// logReader returns batches of a log from the one that covers offset, and the log's current end. The last may be partial.
type logReader func(offset int64) (data []byte, end int64, err error)

// batches iterates over the batches that have offsets in [from, to), or up to the log's end.
func (read logReader) batches(from, to int64) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		for end := to; from < min(to, end); {
			var data []byte
			var err error
			asked := from
			for data, end, err = read(from); err == nil && from < to; {
				var batch record.Batch
				if batch, data, err = record.Next(data); err == nil {
					err = batch.Check()
				}
				if err != nil || batch.LastOffset() < from {
					continue
				}
				if from = batch.LastOffset() + 1; batch.BaseOffset() >= to || !yield(batch, nil) {
					return
				}
			}
			if err != nil && (err != record.ErrShort || from == asked && from < end) {
				yield(nil, fmt.Errorf("reading offset %d: %w", from, err))
				return
			}
		}
	}
}

// keyHash stands for a record's key.
type keyHash [16]byte

type entryKind uint8

const (
	valueEntry entryKind = iota
	tombstoneEntry
	commitEntry
	abortEntry
)

const noProducer = -1

// entry is what compaction sees of a record.
type entry struct {
	offset   int64
	kind     entryKind
	key      keyHash
	producer int64 // noProducer outside transactions
}

// entries iterates over the markers and the records with keys in [from, to). It stops after an error.
func (read logReader) entries(from, to int64) iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		var reader record.Reader
		defer reader.Close()
		for batch, err := range read.batches(from, to) {
			if err == nil && !isEndMarker(batch) {
				for reader.Skim(batch); reader.Next(); {
					if r := reader.Record(); r.Key != nil && r.Offset >= from && r.Offset < to && !yield(entryOf(batch, r), nil) {
						return
					}
				}
				err = reader.Err()
			}
			if err != nil {
				yield(entry{}, err)
				return
			}
		}
	}
}

func entryOf(batch record.Batch, r *record.Record) entry {
	sum := sha256.Sum256(r.Key)
	e := entry{offset: r.Offset, key: keyHash(sum[:]), producer: noProducer}
	if batch.Transactional() {
		e.producer = batch.ProducerID()
	}
	switch control, _ := r.ControlType(); {
	case batch.Control() && control == record.ControlCommit:
		e.kind = commitEntry
	case batch.Control():
		e.kind = abortEntry
	case r.Value == nil:
		e.kind = tombstoneEntry
	}
	return e
}

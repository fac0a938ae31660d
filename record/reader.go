package record

import (
	"cmp"
	"errors"
	"fmt"
)

// Reader walks the records of a batch, decompressing as it goes. The zero value
// is ready for Reset. It belongs to one goroutine at a time.
//
//	r.Reset(batch)
//	defer r.Close()
//	for r.Next() {
//		use(r.Record())
//	}
//	return r.Err()
type Reader struct {
	// DecompressedBytesMax bounds what a compressed batch may grow to; zero
	// means the package's DecompressedBytesMax. Set it before Reset.
	DecompressedBytesMax int64

	batch  Batch
	stream stream
	record Record
	index  int // of the record that Next reads next
	left   int // records that Next has not read; 0 when closed
	err    error

	baseOffset, baseTimestamp int64 // of the records
	logAppendTime             bool
	skimming                  bool
	key                       []byte // memory for the key of a large record that is skimmed
}

// Reset starts on another batch, one that Next returned or Check accepted,
// which must not change until Close. An error shows in Err.
func (r *Reader) Reset(batch Batch) {
	r.open(batch, cmp.Or(r.DecompressedBytesMax, DecompressedBytesMax))
}

func (r *Reader) open(batch Batch, limit int64) {
	r.Close()
	r.batch, r.left = batch, int(max(0, batch.RecordCount()))
	r.baseOffset, r.baseTimestamp, r.logAppendTime = batch.BaseOffset(), batch.recordTimestamp(0), batch.LogAppendTime()
	// Nothing is decompressed for a batch that compaction has emptied: its
	// payload is empty, which no codec reads.
	if r.left > 0 {
		r.err = r.stream.open(batch, limit)
	}
}

// Next moves to the next record. It returns false behind the last one and on an
// error, which Err returns.
//
// It reads a sound and common record that lies whole in the window in one pass, as Validator.scan does. It leaves any
// other record, and every error, to nextInSteps. A test holds the two against each other.
func (r *Reader) Next() bool {
	if r.err != nil || r.left == 0 {
		return false
	}
	b := r.stream.window[r.stream.position:r.stream.end]
	limit := uint64(len(b))
	if limit < scanBytesMin || r.skimming || r.stream.lengthBytes != 0 {
		return r.nextInSteps()
	}
	length, attributesAt := shortVarint(word(b, 0))
	end := attributesAt + length>>1
	timestamp, n := shortVarint(word(b, attributesAt+1))
	if timestamp == noShortVarint {
		if timestamp, n = longVarint(b[attributesAt+1:]); n == 0 {
			return r.nextInSteps()
		}
	}
	p := attributesAt + 1 + n
	offset, n := shortVarint(word(b, p))
	p += n
	keyLength, n := shortVarint(word(b, p))
	keyAt := p + n
	keyEnd := keyAt + keyLength>>1&^-(keyLength&1) // a negative length is null
	if length&1 != 0 || end > limit || offset == noShortVarint || keyEnd > limit-8 {
		return r.nextInSteps()
	}
	valueLength, n := shortVarint(word(b, keyEnd))
	valueAt := keyEnd + n
	valueEnd := valueAt + valueLength>>1&^-(valueLength&1)
	if valueEnd >= end {
		return r.nextInSteps()
	}
	headerCount, headersAt := uint64(0), valueEnd+1
	if b[valueEnd] != 0 || headersAt != end {
		if scanHeaders(b, valueEnd) != end {
			return r.nextInSteps()
		}
		headerCount, n = shortVarint(word(b, valueEnd))
		headersAt = valueEnd + n
	}

	out := &r.record
	out.Attributes, out.HeaderCount = int8(b[attributesAt]), int(headerCount>>1)
	out.TimestampDelta, out.OffsetDelta = int64(timestamp>>1)^-int64(timestamp&1), int32(offset>>1)^-int32(offset&1)
	var key, value []byte
	if keyLength&1 == 0 {
		key = b[keyAt:keyEnd:keyEnd]
	}
	if valueLength&1 == 0 {
		value = b[valueAt:valueEnd:valueEnd]
	}
	out.Key, out.Value, out.headers = key, value, b[headersAt:end:end]
	r.stream.position += int(end)
	r.advance()
	return true
}

// nextInSteps is Next for any record.
func (r *Reader) nextInSteps() bool {
	var err error
	if r.skimming {
		err = r.skim()
	} else {
		err = r.parse()
	}
	if err != nil {
		r.err = recordFailure(r.index, err)
		return false
	}
	r.advance()
	return true
}

// advance counts the record that was parsed, and completes it from the batch's header.
func (r *Reader) advance() {
	r.index++
	r.left--
	r.record.Offset = r.baseOffset + int64(r.record.OffsetDelta)
	r.record.Timestamp = r.baseTimestamp
	if !r.logAppendTime {
		r.record.Timestamp += r.record.TimestampDelta
	}
}

func (r *Reader) parse() error {
	body, err := r.stream.next()
	if err != nil {
		return err
	}
	return parseRecord(body, &r.record)
}

// A Position is a place between two records of a batch.
type Position struct{ index, bytes int32 }

// Position returns the place after the record that Next moved to.
func (r *Reader) Position() Position { return Position{int32(r.index), int32(r.stream.position)} }

// SkipTo continues at a later Position of the same batch. It does nothing in a compressed batch, which has to be read in order.
func (r *Reader) SkipTo(p Position) {
	skipped := int(p.index) - r.index
	if r.stream.source == nil && skipped > 0 && skipped <= r.left && int(p.bytes) <= r.stream.end {
		r.index, r.left, r.stream.position = int(p.index), r.left-skipped, int(p.bytes)
	}
}

// Record returns the record that Next moved to. It is overwritten by the next
// call of Next, and so are its bytes when the batch is compressed; otherwise
// they are bytes of the batch.
func (r *Reader) Record() *Record { return &r.record }

// Err returns what ended the walk early: ErrInvalidRecord, ErrDecompress,
// ErrDecompressedTooLarge or ErrUnsupportedCompression.
func (r *Reader) Err() error { return r.err }

// Close gives back what the reader borrowed. Records that it yielded are gone.
func (r *Reader) Close() {
	r.stream.close()
	r.batch, r.record, r.err = nil, Record{}, nil
	r.index, r.left, r.skimming = 0, 0, false
}

// recordFailure names the record that a fault was met in. Faults of compression
// carry their own sentinel.
func recordFailure(index int, err error) error {
	for _, sentinel := range [...]error{ErrDecompress, ErrDecompressedTooLarge, ErrUnsupportedCompression} {
		if errors.Is(err, sentinel) {
			return fmt.Errorf("record %d: %w", index, err)
		}
	}
	return invalidRecord(ErrInvalidRecord, index, err.Error())
}

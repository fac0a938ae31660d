package replication

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"slices"
	"sync"
	"time"

	"ringlog/internal/auth/tlsconn"
	"ringlog/record"
)

// A frame is a fixed header, a body of varints, and the batches of its entries in order. The header is little-endian:
//
//	4 B  length of the body
//	4 B  CRC-32C of the body
//	4 B  CRC-32C of the first 21 bytes of each batch, which the batch's own CRC does not cover
const (
	headerBytes      = 12
	batchPrefixBytes = 21
	wireVersion      = 1
	frameEntriesMax  = 4096
	bodyBytesMax     = 1 << 20
	// payloadBitsMax allows the largest batch that the engine can read back, 256 MiB.
	payloadBitsMax = 28
)

var (
	errMalformed = errors.New("malformed replication frame")
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	// payloads holds receive buffers by the logarithm of their size.
	payloads [payloadBitsMax + 1]sync.Pool
)

func getPayload(size int64) *[]byte {
	class := bits.Len64(uint64(size - 1))
	if memory, ok := payloads[class].Get().(*[]byte); ok {
		return memory
	}
	memory := make([]byte, 1<<class)
	return &memory
}

func putPayload(memory *[]byte) { payloads[bits.Len(uint(len(*memory)-1))].Put(memory) }

// WriteTo writes the frame without copying its batches.
func (f *Frame) WriteTo(w io.Writer) (int64, error) {
	f.encode()
	f.writing = f.vector
	skip := f.sent
	for ; skip > len(f.writing[0]); f.writing = f.writing[1:] {
		skip -= len(f.writing[0])
	}
	f.writing[0] = f.writing[0][skip:]
	return tlsconn.WriteBuffers(w, &f.writing)
}

// encode lists the bytes of the frame in vector.
func (f *Frame) encode() {
	b := slices.Grow(f.encoded[:0], headerBytes)[:headerBytes]
	b = appendNumbers(b, wireVersion, int64(f.lane), int64(f.ticket), f.withheld)
	b = appendNumbers(b, f.grants[:]...)
	for i := range f.entries {
		e := &f.entries[i]
		b = appendNumbers(b, int64(e.kind), int64(e.cursor), int64(e.epoch)+1, e.bytes, e.age.Milliseconds(), e.start, e.end, e.highWatermark, e.cleaned)
		if e.kind.opens() {
			b = append(append(b, e.key.topic[:]...), e.log[:]...)
			b = appendNumbers(b, int64(e.key.id), int64(e.leaderEpoch), e.brokerEpoch)
		}
		if e.kind == kindOpenCompared {
			b = appendNumbers(b, e.sample.batch, e.sample.record)
		}
	}
	var prefixes uint32
	for _, data := range f.payload {
		for batch := range batches(data) {
			prefixes = crc32.Update(prefixes, castagnoli, batch[:batchPrefixBytes])
		}
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)-headerBytes))
	binary.LittleEndian.PutUint32(b[4:], crc32.Checksum(b[headerBytes:], castagnoli))
	binary.LittleEndian.PutUint32(b[8:], prefixes)
	f.encoded, f.vector = b, append(append(f.vector[:0], b), f.payload...)
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// ReadFrame reads and verifies one frame.
func ReadFrame(r io.Reader) (*Frame, error) {
	f := newFrame()
	if err := f.readFrom(r); err != nil {
		f.Release()
		return nil, err
	}
	return f, nil
}

func (f *Frame) readFrom(r io.Reader) error {
	if err := f.readEncoded(r, headerBytes); err != nil {
		return err
	}
	order := binary.LittleEndian
	size, sum, prefixes := order.Uint32(f.encoded), order.Uint32(f.encoded[4:]), order.Uint32(f.encoded[8:])
	if size > bodyBytesMax {
		return fmt.Errorf("%w: body of %d bytes", errMalformed, size)
	}
	if err := f.readEncoded(r, int(size)); err != nil {
		return err
	}
	if crc32.Checksum(f.encoded, castagnoli) != sum {
		return fmt.Errorf("%w: checksum mismatch", errMalformed)
	}
	if err := f.decodeBody(); err != nil {
		return err
	}
	if f.payloadBytes > 0 {
		f.memory = getPayload(f.payloadBytes)
		f.received = (*f.memory)[:f.payloadBytes]
		if _, err := io.ReadFull(r, f.received); err != nil {
			return err
		}
	}
	return f.verifyBatches(prefixes)
}

func (f *Frame) readEncoded(r io.Reader, size int) error {
	f.encoded = slices.Grow(f.encoded[:0], size)[:size]
	_, err := io.ReadFull(r, f.encoded)
	return err
}

func (f *Frame) decodeBody() error {
	d := decoder{rest: f.encoded}
	if version := d.number(8); version != wireVersion {
		return fmt.Errorf("%w: unsupported version %d", errMalformed, version)
	}
	f.lane, f.ticket, f.withheld = laneID(d.number(8)), uint64(d.number(63)), d.number(31)
	for i := range f.grants {
		f.grants[i] = d.number(31)
	}
	for len(d.rest) > 0 && len(f.entries) < frameEntriesMax {
		e := entry{
			kind: entryKind(d.number(8)), cursor: uint64(d.number(63)), epoch: int32(d.number(31) - 1),
			bytes: d.number(31), age: time.Duration(d.number(43)) * time.Millisecond,
			positions: positions{d.number(63), d.number(63), d.number(63), d.number(63)},
		}
		if e.kind.opens() {
			e.key.topic, e.log = d.id(), d.id()
			e.key.id, e.leaderEpoch, e.brokerEpoch = int32(d.number(31)), int32(d.number(31)), d.number(63)
		}
		if e.kind == kindOpenCompared {
			e.sample = fingerprint{d.number(33), d.number(33)}
		}
		d.failed = d.failed || e.kind < kindOpen || e.kind > kindMisrouted || !e.routable()
		f.entries, f.payloadBytes = append(f.entries, e), f.payloadBytes+e.bytes
	}
	if d.failed || len(d.rest) > 0 || f.lane >= laneCount || f.payloadBytes > 1<<payloadBitsMax {
		return fmt.Errorf("%w: a field is missing or out of range", errMalformed)
	}
	return nil
}

func (f *Frame) verifyBatches(want uint32) error {
	var prefixes uint32
	rest := f.received
	for i := range f.entries {
		data := rest[:f.entries[i].bytes]
		for rest = rest[len(data):]; len(data) > 0; {
			batch, after, err := record.Next(data)
			if err == nil {
				err = batch.Check()
			}
			if err != nil {
				return fmt.Errorf("%w: %w", errMalformed, err)
			}
			prefixes, data = crc32.Update(prefixes, castagnoli, batch[:batchPrefixBytes]), after
		}
	}
	if prefixes != want {
		return fmt.Errorf("%w: checksum mismatch in batch headers", errMalformed)
	}
	return nil
}

type decoder struct {
	rest   []byte
	failed bool
}

// number reads an unsigned varint of at most the given width in bits.
func (d *decoder) number(width int) int64 {
	value, size := binary.Uvarint(d.rest)
	if size <= 0 || value>>width != 0 {
		d.rest, d.failed = nil, true
		return 0
	}
	d.rest = d.rest[size:]
	return int64(value)
}

func (d *decoder) id() (id [16]byte) {
	n := copy(id[:], d.rest)
	d.rest, d.failed = d.rest[n:], d.failed || n < len(id)
	return id
}

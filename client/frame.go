package client

import (
	"io"
	"slices"
	"sync"

	wire "ringlog/internal/nativewire"
)

// readStepBytes bounds what is allocated ahead of the bytes that have arrived.
const readStepBytes = 2 << 20

// frame is a received frame.
type frame struct {
	wire.Header
	conn   *conn
	prefix [wire.HeaderBytes]byte
	body   []byte
}

var frames = sync.Pool{New: func() any { return new(frame) }}

func (f *frame) read(r io.Reader) (err error) {
	if _, err = io.ReadFull(r, f.prefix[:]); err != nil {
		return err
	}
	f.Header, err = wire.ParseHeader(f.prefix[:])
	f.body = f.body[:0]
	for size := f.Length - wire.HeaderBytes; err == nil && len(f.body) < size; {
		have := len(f.body)
		step := min(size-have, max(have, readStepBytes))
		f.body = slices.Grow(f.body, step)[:have+step]
		_, err = io.ReadFull(r, f.body[have:])
	}
	return err
}

// err returns the error that a response carries.
func (f *frame) err() error {
	if f.Code == 0 {
		return nil
	}
	var failure wire.Failure
	if new(wire.Codec).Decode(f.body, &failure) != nil {
		return f.Code
	}
	return &Error{Code: int16(f.Code), Message: failure.Message}
}

func (f *frame) release() {
	if f.conn = nil; cap(f.body) <= readStepBytes {
		frames.Put(f)
	}
}

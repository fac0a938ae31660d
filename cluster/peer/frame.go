package peer

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"

	"ringlog/internal/auth/tlsconn"
)

// A frame is its body's length and CRC-32C, 4 bytes each and big-endian, then the body.
const (
	headerBytes = 8
	// FrameBytesMax bounds a frame between members. The largest is a metadata snapshot.
	FrameBytesMax = 256 << 20
	// GreetingBytesMax bounds a frame from a node that is not known to be a member.
	GreetingBytesMax = 4 << 10
)

// ErrMalformed is returned for a frame that is too large, corrupt or undecodable.
var ErrMalformed = errors.New("malformed peer frame")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WriteFrame writes the concatenated parts as one frame.
func WriteFrame(w io.Writer, parts ...[]byte) error {
	var size, sum uint32
	for _, part := range parts {
		size, sum = size+uint32(len(part)), crc32.Update(sum, castagnoli, part)
	}
	header := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, size), sum)
	frame := append(net.Buffers{header}, parts...)
	_, err := tlsconn.WriteBuffers(w, &frame)
	return err
}

// ReadFrame reads one frame of at most limit bytes. Memory is allocated as the bytes arrive.
func ReadFrame(r io.Reader, limit uint32) ([]byte, error) {
	var header [headerBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(header[:])
	if size > limit {
		return nil, fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrMalformed, size, limit)
	}
	body, err := io.ReadAll(io.LimitReader(r, int64(size)))
	switch {
	case err != nil:
		return nil, err
	case len(body) < int(size):
		return nil, io.ErrUnexpectedEOF
	case crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(header[4:]):
		return nil, fmt.Errorf("%w: checksum mismatch", ErrMalformed)
	}
	return body, nil
}

// WriteJSON writes a value as one frame.
func WriteJSON[T any](w io.Writer, value T) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return WriteFrame(w, body)
}

// ReadJSON reads a frame that WriteJSON wrote.
func ReadJSON[T any](r io.Reader, limit uint32) (value T, err error) {
	body, err := ReadFrame(r, limit)
	if err != nil {
		return value, err
	}
	if err := json.Unmarshal(body, &value); err != nil {
		return value, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return value, nil
}

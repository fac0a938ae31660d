// Package nativewire encodes and decodes the native protocol for both the broker and the client.
// The format is specified in docs/internals/format/native.md.
package nativewire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Protocol constants and limits.
const (
	Magic   = 0x524c4f47 // "RLOG"
	Version = 2          // release 0.2.0 has only version 1

	HeaderBytes     = 12
	HelloBytesMax   = 4 << 10   // any frame before the handshake has completed
	ControlBytesMax = 1 << 20   // any request other than Produce
	FrameBytesMax   = 129 << 20 // any frame
)

// lengthBytes is the size of the length field. As in Kafka it does not count itself, so a Kafka listener
// rejects a misdirected Hello at once.
const lengthBytes = 4

// ErrMalformed reports bytes that violate the format.
var ErrMalformed = errors.New("malformed native frame")

// Kind identifies the message in a frame. A response has the kind of its request.
type Kind uint8

// Frame kinds.
const (
	KindHello        Kind = iota + 1
	KindAuthenticate      // reserved
	KindPing
	KindMetadata
	KindChanged
	KindCreateTopic
	KindInitProducer
	KindProduce
	KindListOffsets
	KindSubscribe
	KindCredit
	KindRecords
	KindFindCoordinator
	KindHeartbeat
	KindCommit
	KindCommitted
	KindTxnCommit
	KindEndTxn
	KindThrottled
	KindListTopics
	KindEpochEnd
	KindSubscribeV2
	KindHeartbeatV2
	KindCommitV2
	KindCommittedV2
)

// Header starts every frame.
type Header struct {
	Length int // of the whole frame
	Kind   Kind
	Code   Code
	ID     uint32
}

// ParseHeader decodes the first HeaderBytes of b.
func ParseHeader(b []byte) (Header, error) {
	length := int64(binary.BigEndian.Uint32(b)) + lengthBytes
	if length < HeaderBytes || length > FrameBytesMax || b[5] != 0 {
		return Header{}, fmt.Errorf("%w: length %d, flags %#x", ErrMalformed, length, b[5])
	}
	return Header{int(length), Kind(b[4]), Code(binary.BigEndian.Uint16(b[6:])), binary.BigEndian.Uint32(b[8:])}, nil
}

// Put encodes h into the first HeaderBytes of b.
func (h Header) Put(b []byte) {
	binary.BigEndian.PutUint32(b, uint32(h.Length-lengthBytes))
	b[4], b[5] = byte(h.Kind), 0
	binary.BigEndian.PutUint16(b[6:], uint16(h.Code))
	binary.BigEndian.PutUint32(b[8:], h.ID)
}

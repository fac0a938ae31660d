package record

import (
	"encoding/binary"
	"fmt"
)

const (
	// snappyWholeBytesMax is the largest block that is decoded in one piece. Larger ones go through a ring.
	snappyWholeBytesMax = DecompressedBytesMax
	// snappyRingBytesMax bounds that ring, and so how far a block may refer back. Most encoders stay within 64 KiB.
	snappyRingBytesMax = 256 << 20
)

// snappyRingBytes returns the size of the ring that an accepted block needs.
func snappyRingBytes(block []byte) (int, error) {
	size := snappyKeepBytes
	_, n := binary.Uvarint(block)
	for rest := block[n:]; len(rest) > 0; {
		e := readSnappyElement(rest)
		size, rest = max(size, e.offset), rest[e.bytes:]
	}
	if size > snappyRingBytesMax {
		return 0, fmt.Errorf("%w: a snappy block refers back more than %d bytes", ErrDecompressedTooLarge, snappyRingBytesMax)
	}
	return size, nil
}

// snappyRing decodes one large block piece by piece. REQUIRES: checkSnappyBlock has accepted the block,
// and no copy refers back further than the ring is long.
type snappyRing struct {
	ring    []byte
	at      int    // where the next byte goes
	rest    []byte // elements to come
	literal []byte // what is left of the current element, if it is a literal,
	copying int    // or else how many bytes are still to be copied
	offset  int
}

func (s *snappyRing) reset(block, ring []byte) {
	_, n := binary.Uvarint(block)
	*s = snappyRing{ring: ring, rest: block[n:]}
}

func (s *snappyRing) done() bool { return len(s.rest) == 0 && len(s.literal) == 0 && s.copying == 0 }

// next decodes up to count bytes, which are valid until the next call.
func (s *snappyRing) next(count int) []byte {
	s.at %= len(s.ring)
	start, end := s.at, min(s.at+count, len(s.ring))
	for s.at < end && !s.done() {
		switch {
		case len(s.literal) > 0:
			n := copy(s.ring[s.at:end], s.literal)
			s.at, s.literal = s.at+n, s.literal[n:]
		case s.copying > 0:
			from := (s.at - s.offset + len(s.ring)) % len(s.ring)
			for ; s.copying > 0 && s.at < end && from < len(s.ring); s.copying-- { // byte by byte: a copy may overlap itself
				s.ring[s.at] = s.ring[from]
				s.at, from = s.at+1, from+1
			}
		default:
			e := readSnappyElement(s.rest)
			if s.copying, s.offset = e.size, e.offset; e.offset == 0 {
				s.copying, s.literal = 0, s.rest[e.bytes-e.size:e.bytes]
			}
			s.rest = s.rest[e.bytes:]
		}
	}
	return s.ring[start:s.at]
}

// snappyElement is a literal or a copy.
type snappyElement struct {
	bytes  int // that it takes in the block
	size   int // that it decodes to
	offset int // of a copy; 0 for a literal, whose data ends the element
}

// readSnappyElement reads the element that rest, a part of an accepted block, starts with.
func readSnappyElement(rest []byte) snappyElement {
	tag := int(rest[0])
	switch tag & 3 {
	case 1:
		return snappyElement{2, 4 + tag>>2&7, tag>>5<<8 | int(rest[1])}
	case 2:
		return snappyElement{3, 1 + tag>>2, int(binary.LittleEndian.Uint16(rest[1:]))}
	case 3:
		return snappyElement{5, 1 + tag>>2, int(binary.LittleEndian.Uint32(rest[1:]))}
	}
	size, lengthBytes := 1+tag>>2, max(tag>>2-59, 0)
	if lengthBytes > 0 {
		var wide [4]byte
		copy(wide[:], rest[1:1+lengthBytes])
		size = 1 + int(binary.LittleEndian.Uint32(wide[:]))
	}
	return snappyElement{bytes: 1 + lengthBytes + size, size: size}
}

package resync

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

// Each bit of a message is found by what it does to the checksum, and two bits are none.
func TestABitIsFoundByItsChecksum(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 2))
	message := make([]byte, 3000)
	for i := range message {
		message[i] = byte(dice.Uint32())
	}
	whole := crc32.Checksum(message, castagnoli)
	for at := range message {
		mask := byte(1) << (at % 8)
		message[at] ^= mask
		if gotAt, gotMask := flippedBit(whole^crc32.Checksum(message, castagnoli), len(message)); gotAt != at || gotMask != mask {
			t.Fatalf("bit %#x of byte %d is taken for %#x of %d", mask, at, gotMask, gotAt)
		}
		other := (at + 1000) % len(message)
		message[other] ^= 1
		if gotAt, gotMask := flippedBit(whole^crc32.Checksum(message, castagnoli), len(message)); gotMask != 0 {
			t.Fatalf("bits of bytes %d and %d are taken for one of %d", at, other, gotAt)
		}
		message[other] ^= 1
		message[at] ^= mask
	}
}

package peer

import (
	"bytes"
	"errors"
	"testing"
)

func TestCorruptFramesAreRejected(t *testing.T) {
	var written bytes.Buffer
	if err := WriteFrame(&written, []byte("ab"), []byte("cd")); err != nil {
		t.Fatal(err)
	}
	frame := written.Bytes()
	if body, err := ReadFrame(bytes.NewReader(frame), 4); err != nil || string(body) != "abcd" {
		t.Fatalf("read %q, %v", body, err)
	}
	for bit := range 8 * len(frame) {
		flipped := bytes.Clone(frame)
		flipped[bit/8] ^= 1 << (bit % 8)
		if _, err := ReadFrame(bytes.NewReader(flipped), 4); !errors.Is(err, ErrMalformed) {
			t.Errorf("bit %d flipped: %v", bit, err)
		}
		if _, err := ReadFrame(bytes.NewReader(frame[:bit/8]), 4); err == nil {
			t.Errorf("%d bytes passed for a frame", bit/8)
		}
	}
}

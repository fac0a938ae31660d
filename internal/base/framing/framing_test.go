package framing

import (
	"strings"
	"testing"
)

// Frames are found however the stream is cut.
func TestFramesAreFoundInAnyPieces(t *testing.T) {
	stream := "\x00\x00\x00\x03abc\x00\x00\x00\x05defgh\x00\x00\x00\x01i"
	for piece := 1; piece <= len(stream); piece++ {
		var found []string
		f := Splitter{Keep: 4, Each: func(frame []byte) { found = append(found, string(frame)) }}
		for rest := stream; rest != ""; rest = rest[min(piece, len(rest)):] {
			f.Take([]byte(rest[:min(piece, len(rest))]))
		}
		if got := strings.Join(found, " "); got != "abc defg i" {
			t.Errorf("in pieces of %d: %q", piece, got)
		}
	}
}

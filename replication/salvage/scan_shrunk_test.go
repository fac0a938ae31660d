package salvage

import (
	"strings"
	"testing"
)

func TestReservedSpaceThatIsGivenBackDuringAScanReadsAsZeros(t *testing.T) {
	s := scanner{file: strings.NewReader("ab"), size: 4, searchEnd: 4, window: []byte("xxxx")[:0]}
	if got := s.view(0, 4); string(got) != "ab\x00\x00" {
		t.Errorf("read %q, error %v", got, s.err)
	}
}

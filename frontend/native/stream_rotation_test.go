package native

import (
	"testing"

	"ringlog/broker"
)

func TestWithheldPartitionDoesNotStayFirst(t *testing.T) {
	s := subscription{cursors: make([]cursor, 2)}
	s.moveCursors(&broker.Fetch{Parts: []broker.FetchPart{{Withheld: true}, {}}})
	if s.cursorOfPart(0) != &s.cursors[1] || s.cursors[0].Offset != 0 {
		t.Errorf("rotation %d, cursors %+v", s.rotate, s.cursors)
	}
}

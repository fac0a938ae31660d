package share

import (
	"encoding/hex"
	"reflect"
	"testing"
)

func TestMarksFormat(t *testing.T) {
	p := New(1000, -1)
	p.marks = marks{recent: []int64{7, 3}, pinned: []int64{500}}
	stored := p.Marks()
	if got := hex.EncodeToString(stored); got != "040e0702e807" {
		t.Fatalf("stored as %s", got)
	}
	for size := range len(stored) + 1 {
		restored, want := New(1000, -1), marks{}
		if restored.RestoreMarks(stored[:size]); size == len(stored) {
			want = p.marks
		}
		if !reflect.DeepEqual(restored.marks, want) {
			t.Errorf("%d bytes give %+v", size, restored.marks)
		}
	}
}

func TestMarksAreBounded(t *testing.T) {
	var m marks
	for offset := range int64(3 * pinnedMarksMax) {
		m.add(offset, offset%2 == 0)
	}
	if len(m.recent) != RecentMarksMax || len(m.pinned) != pinnedMarksMax || m.has(0) || !m.has(3*pinnedMarksMax-1) {
		t.Errorf("%d recent and %d pinned marks", len(m.recent), len(m.pinned))
	}
}

package segment

import "testing"

func addBatches(x *Index, count int) {
	for range count {
		x.Add(x.NextOffset, x.NextOffset+1, x.NextOffset, 100, 1)
	}
}

func TestThinnedIndexDecodesWithAnOlderTimeIndex(t *testing.T) {
	var x Index
	x.Reset(0)
	addBatches(&x, 100)
	_, older := x.Encode()
	addBatches(&x, 100)
	x.Thin(1000, 3, []int64{0, 55})
	if x.Entries() != 19+3+1 {
		t.Errorf("%d entries are left", x.Entries())
	}
	newer, _ := x.Encode()
	decoded, err := DecodeIndex(0, newer, older)
	if err != nil || decoded.NextOffset != 100 {
		t.Fatalf("decoded %+v: %v", decoded, err)
	}
	for offset, want := range map[int64]int64{9: 0, 54: 50, 57: 55, 99: 90} {
		_, byOffset := decoded.Find(offset)
		if _, byTime := decoded.FindTime(offset); byOffset != want || byTime != want {
			t.Errorf("%d is found at %d by offset and at %d by time, want %d", offset, byOffset, byTime, want)
		}
	}
}

func TestTinyIntervalGivesABoundedIndex(t *testing.T) {
	var x Index
	x.Reset(0)
	if addBatches(&x, 1<<30/100); x.MemoryBytes() > 32<<20 {
		t.Errorf("the index of 1 GiB takes %d bytes", x.MemoryBytes())
	}
}

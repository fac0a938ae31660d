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

func TestRedriveOfASourceThatIsMissing(t *testing.T) {
	p := New(4, -1)
	p.Configure(1, Settings{RecordLocks: 10})
	p.marks.recent = []int64{1, 3}
	p.Truncate(3) // whose record may not have run again
	got, _ := p.Redrive(Redrive{Offsets: []int64{0, 1, 2, 3}, Once: true, Checksums: map[int64]uint32{0: 7, 1: 7, 3: 7}}, 0, 4)
	if want := (Redriven{Handled: 4, Revived: 1, Expired: []int64{0, 3}, Skipped: []int64{1}}); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v: 1 was re-driven before compaction, and 2 has no checksum", got, want)
	}
}

func TestChecksumOfAnEarlierLetterIsIgnored(t *testing.T) {
	headers := [][2]string{{HeaderChecksum, "a"}, {HeaderTopic, "t"}, {HeaderPartition, "0"}, {HeaderOffset, "1"}, {HeaderGroup, "g"}, {HeaderChecksum, "b"}}
	split := func(h [2]string) (string, []byte) { return h[0], []byte(h[1]) }
	if copied, own := SourceOf(headers[:5], split), SourceOf(headers, split); copied.Checksum != 0 || own.Checksum != 0xb {
		t.Errorf("%+v, %+v", copied, own)
	}
}

func TestLetterWithoutAChecksumNeedsItsSource(t *testing.T) {
	p := New(2, -1)
	p.Configure(1, Settings{RecordLocks: 10})
	got, _ := p.Redrive(Redrive{Offsets: []int64{0, 1}, Found: map[int64]uint32{0: 0, 1: 7}}, 0, 2)
	if want := (Redriven{Handled: 2, Revived: 1, Expired: []int64{0}}); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v: compaction has removed offset 0", got, want)
	}
}

func TestRepeatedRedriveLowersTheDeadCountOnce(t *testing.T) {
	r := newRig(t, nil)
	r.end, r.batchSize = 3, 3
	r.fetch(Request{Records: 3})
	r.ack(0, 2, Reject)
	for i, outcome := range []AckType{Accept, Accept, Reject, Accept, Accept} {
		r.Commit(r.sequence)
		r.Archived(r.Letters(9))
		if got, _ := r.Redrive(Redrive{Offsets: []int64{0}}, 0, r.end); got.Revived != 1 || r.deadCount() != 2 {
			t.Fatalf("re-drive %d: %+v, %d dead", i, got, r.deadCount())
		}
		r.fetch(Request{Records: 1})
		r.ack(0, 0, outcome)
	}
}

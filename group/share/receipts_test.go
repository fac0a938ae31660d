package share

import (
	"encoding/hex"
	"reflect"
	"testing"
)

func TestReceiptsFormat(t *testing.T) {
	for want, epochs := range map[string][]epochStart{"000000020a020604020212": nil, "0000020604020a020604020212": {{3, 8}}} {
		p, restored := New(10, 3), New(10, 3)
		p.epochs, p.receipts = epochs, receipts{{5, 1, Redriven{Handled: 3, Revived: 2, Expired: []int64{9}, Checked: true}}}
		restored.RestoreMarks(p.Marks())
		if got := hex.EncodeToString(p.Marks()); got != want || !reflect.DeepEqual(restored, p) {
			t.Errorf("stored as %s, restored as %+v", got, restored)
		}
	}
}

func TestRepeatedAndLateRequestsChangeNothing(t *testing.T) {
	p := New(2, -1)
	p.Configure(1, Settings{RecordLocks: 10})
	request := Redrive{Offsets: []int64{0}, Run: 1, Step: 1}
	p.Redrive(request, 0, 2)
	if again, sequence := p.Redrive(request, 0, 2); again.Revived != 1 || p.Committed(sequence) {
		t.Errorf("%+v, want the first result after a store", again)
	}
	if late, _ := p.Redrive(Redrive{Offsets: []int64{1}, Run: 1}, 0, 2); late.Handled != 0 || p.Counts.Redriven != 1 {
		t.Errorf("%+v, %+v", late, p.Counts)
	}
	for request.Run = range int64(2 * receiptsMax) {
		p.Redrive(request, 0, 2)
	}
	if len(p.receipts) != receiptsMax {
		t.Errorf("%d receipts", len(p.receipts))
	}
}

func TestRepeatedRequestReportsRecordsThatWereLostMeanwhile(t *testing.T) {
	for name, log := range map[string]struct {
		start, common, end int64
		found              map[int64]uint32
		expired            []int64
	}{
		"intact":    {0, 2, 2, map[int64]uint32{0: 7, 1: 8}, nil},
		"shortened": {0, 1, 1, map[int64]uint32{0: 7}, []int64{1}},
		"rewritten": {0, 1, 2, map[int64]uint32{0: 7, 1: 9}, []int64{1}},
		"retention": {1, 2, 2, map[int64]uint32{0: 0, 1: 8}, []int64{0}},
	} {
		p := New(2, -1)
		p.Configure(1, Settings{RecordLocks: 10})
		sums := map[int64]uint32{0: 7, 1: 8}
		request := Redrive{Offsets: []int64{0, 1}, Once: true, Checksums: sums, Found: sums, Run: 1}
		p.Redrive(request, 0, 2)
		snapshot, _ := p.Snapshot()
		successor, err := Restore(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		successor.RestoreMarks(p.Marks())
		successor.Truncate(log.common)
		request.Found = log.found
		want := Redriven{Handled: 2, Revived: 2 - len(log.expired), Expired: log.expired, Checked: true}
		if got, _ := successor.Redrive(request, log.start, log.end); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

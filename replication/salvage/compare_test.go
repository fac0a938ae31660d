package salvage

import (
	"testing"

	"ringlog/engine"
	"ringlog/engine/segment"
)

func TestLacksBatches(t *testing.T) {
	r := newRig(t)
	for name, c := range map[string]struct {
		corrupt int   // the byte of the batch at offset 2
		index   int64 // of the batch at whose position the defect is expected
		want    bool
	}{
		"corrupt records":     {inRecords, 2, true},
		"corrupt length":      {inLength, 2, true},
		"another epoch":       {inEpoch, 2, false},
		"earlier in the file": {inEpoch, 3, false},
		"later in the file":   {inEpoch, 0, false},
	} {
		l := r.newLog(1, "11111")
		l.corrupt(l.directory, 0, 2, c.corrupt)
		size := int64(len(l.batches[0]))
		d := engine.Defect{OffsetRange: engine.OffsetRange{From: 2, To: 3}, File: segment.FileName(0, segment.LogSuffix), Position: c.index * size, End: (c.index + 1) * size}
		r.equal(name, LacksBatches(l.directory, d), c.want)
	}
}

func TestMislabeledSuffixMayBeLongerThanTheOtherLog(t *testing.T) {
	r := newRig(t)
	for log, want := range map[string]bool{"55 6": true, "55 66": true, "55 666": true, "55 56": false, "55 55": false} {
		d, _, err := r.newLog(1, log).source().Diverges(t.Context(), History{Epochs: engine.Epochs{{Epoch: 5}, {Epoch: 7, Start: 3}}, End: 4})
		r.check(err)
		r.equal(log, d.Mislabeled, want)
	}
}

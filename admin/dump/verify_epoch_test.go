package dump

import (
	"maps"
	"slices"
	"testing"

	"ringlog/engine/segment"
)

func TestRaisedEpochThatNoCheckpointCoversIsOneCorruptBatch(t *testing.T) {
	for offset, base := range map[int64]int64{10: 0, 35: 0, 40: worldSealed} {
		w := newWorld(t)
		w.check.Logs[0].EpochsBelow = 0
		w.put(segment.CheckpointName(0), w.check.Encode())
		w.flip(w.log(base, segment.LogSuffix), w.starts[offset]+14)
		if d := w.verify(Options{}).Damages; len(d) != 1 || d[0].FromOffset != offset || d[0].ToOffset != offset+worldBatch {
			t.Errorf("offset %d: %+v", offset, d)
		}
	}
}

func TestRecentEpochsExposeARaisedEpochInTheLastBatch(t *testing.T) {
	w := newWorld(t)
	entry := &w.check.Logs[0]
	entry.EpochsBelow, entry.Recent = 0, new(segment.RecentEpochs)
	w.put(segment.CheckpointName(0), w.check.Encode())
	last := entry.Offset - worldBatch
	w.flip(w.log(worldSealed, segment.LogSuffix), w.starts[last]+14)
	if d := w.verify(Options{}).Damages; len(d) != 1 || d[0].FromOffset != last {
		t.Errorf("%+v", d)
	}
}

func TestRecentEpochsCoverBatchesAboveTheDurableEnd(t *testing.T) {
	for _, fault := range []string{"none", "raised", "lowered"} {
		w := newWorld(t)
		entry := &w.check.Logs[0]
		last := slices.Max(slices.Collect(maps.Keys(w.starts)))
		entry.EpochsBelow, entry.Recent = 0, new(segment.RecentEpochs)
		entry.Durable, entry.Offset, entry.Position = last, last, w.starts[last]
		delete(w.files, segment.JournalName(0))
		switch fault {
		case "raised":
			w.flip(w.log(worldSealed, segment.LogSuffix), w.starts[last]+14)
		case "lowered":
			entry.EpochsBelow, entry.Recent.Epochs = last, []segment.Epoch{{Epoch: 99, Start: last}}
		}
		w.put(segment.CheckpointName(0), w.check.Encode())
		d := w.verify(Options{}).Damages
		if fault == "none" && len(d) != 0 || fault != "none" && (len(d) != 1 || d[0].FromOffset != last) {
			t.Errorf("%s: %+v", fault, d)
		}
		if d := w.verify(Options{Live: true}).Damages; len(d) != 0 {
			t.Errorf("%s, while a broker runs: %+v", fault, d)
		}
	}
}

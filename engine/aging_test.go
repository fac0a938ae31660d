package engine

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"ringlog/engine/plan"
	"ringlog/record"
)

func (l *Log) reservedBytes() (bytes int64) {
	for f := range l.reservingFiles {
		bytes += f.unusedBytes()
	}
	return bytes
}

func TestReservedSpaceFollowsTheWriteRate(t *testing.T) {
	for segmentMillis, limit := range map[int64]int64{3000: 700 << 10, 25_000: 2 << 20, 0: 2 << 20} {
		r, _ := countingRig(t, LogConfig{SegmentMillis: segmentMillis}, 0)
		r.open()
		for second := range 200 {
			r.fill(1, 30_000)
			if r.pass(time.Second); r.log.reservedBytes() > limit {
				t.Fatalf("segment.ms=%d: %d bytes are reserved after %d s", segmentMillis, r.log.reservedBytes(), second)
			}
		}
		r.close()
	}
}

func TestRecoveryReadsARecycledSegmentOnce(t *testing.T) {
	const segmentBytes = 2 << 20
	r, d := countingRig(t, LogConfig{SegmentBytes: segmentBytes, Delete: true, RetentionBytes: 1}, 0)
	r.open()
	for r.log.coming == nil || !r.log.coming.recycled {
		batch := batchOf(1, 1, segmentBytes-8192, r.millis)
		for at := 50_000; at+record.HeaderBytes < len(batch); at += 50_000 { // false headers that only a checksum refutes
			copy(batch[at:], batch[:record.HeaderBytes])
			binary.BigEndian.PutUint32(batch[at+8:], 600_000)
		}
		batch.UpdateCRC()
		r.produce(batch)
		if r.pass(time.Second); r.log.next.offset > 100 {
			t.Fatal("no segment is recycled")
		}
	}
	r.fill(1, 3*plan.BlockBytes-record.HeaderBytes)
	end, before := r.log.next.offset, r.deviceBytes
	r.again(d, 1)
	if read := r.deviceBytes - before; read < segmentBytes/2 || read > segmentBytes*3/2 || r.log.next.offset != end {
		t.Errorf("recovery read %d bytes, and ended at offset %d of %d", read, r.log.next.offset, end)
	}
	r.close()
}

func TestRollsThatFallDueTogetherAreSpread(t *testing.T) {
	const count, step = 100, 100 * time.Millisecond
	for _, appends := range []bool{true, false} {
		r, _ := countingRig(t, LogConfig{SegmentMillis: defaultRetentionInterval.Milliseconds() - 5000}, 0)
		logs := r.openLogs(count)
		appendToAll := func() {
			p := groupOf(1, 10, logs...)
			r.step.Append(&p.AppendGroup)
			if r.settle(); p.answered != 1 {
				t.Fatal("an append waits for its log's turn to roll")
			}
		}
		appendToAll()
		r.pass(defaultRetentionInterval - 6*time.Second)
		var rolls int64
		for range 100 {
			if r.pass(step); appends && rolls < count {
				appendToAll()
			}
			before := rolls
			if rolls = r.step.Metrics().Rolls; rolls-before > retentionBurst {
				t.Fatalf("appends %t: %d rolls at once", appends, rolls-before)
			}
		}
		if rolls != count {
			t.Errorf("appends %t: %d rolls of %d logs", appends, rolls, count)
		}
		r.close()
	}
}

func TestQueuedDeletionsKeepTheCheckInterval(t *testing.T) {
	r, _ := crashRig(t, LogConfig{Delete: true, RetentionMillis: 1050}, func(o *Options) { o.RetentionInterval = time.Second })
	logs := r.openLogs(100)
	r.pass(time.Second)
	p := groupOf(1, 10, logs...)
	r.step.Append(&p.AppendGroup)
	r.settle()
	r.pass(2050 * time.Millisecond)
	if i := slices.IndexFunc(logs, func(l *Log) bool { return l.start == 0 }); i >= 0 {
		t.Errorf("log %d still has its record", i)
	}
	r.close()
}

func TestSegmentJitterShortensSegments(t *testing.T) {
	r, _ := countingRig(t, LogConfig{SegmentMillis: 2000, SegmentJitterMillis: 1000}, 0)
	r.open()
	for range 400 {
		r.fill(1, 10)
		r.pass(100 * time.Millisecond)
	}
	var spans []int64
	for i, f := range r.log.segments[1:] {
		spans = append(spans, f.CreatedMillis-r.log.segments[i].CreatedMillis)
	}
	if least, most := slices.Min(spans), slices.Max(spans); least < 1000 || most > 2000 || most-least < 500 {
		t.Errorf("the segments span %v ms", spans)
	}
	r.close()
}

func TestManyLogsAreSavedEarly(t *testing.T) {
	r, _ := countingRig(t, LogConfig{}, 0)
	logs := r.openLogs(20)
	for _, r.log = range logs {
		r.fill(1, 10)
		r.log.side.bytes = backlogBytesMax / 16
	}
	r.pass(2 * defaultCheckpointInterval)
	if unsaved := slices.DeleteFunc(logs, func(l *Log) bool { return len(l.side.snapshots) > 0 }); len(unsaved) != 16 {
		t.Errorf("%d logs are not saved, want 16", len(unsaved))
	}
	r.log = r.step.shards[0].logs.front()
	r.fill(1, 10)
	r.log.side.bytes = sideBytes - 1
	if r.pass(2 * defaultCheckpointInterval); len(r.log.side.snapshots) != 1 {
		t.Errorf("a busy log has the snapshots %v", r.log.side.snapshots)
	}
	committed := r.log.highWatermark
	r.log.side.earlyFrom, r.log.highWatermark = 0, 0
	if r.pass(2 * defaultCheckpointInterval); len(r.log.side.snapshots) != 1 {
		t.Errorf("a log whose last snapshot is not committed has the snapshots %v", r.log.side.snapshots)
	}
	r.log.highWatermark = committed
	if r.pass(2 * defaultCheckpointInterval); len(r.log.side.snapshots) != 2 {
		t.Errorf("the committed log has the snapshots %v", r.log.side.snapshots)
	}
	r.close()
}

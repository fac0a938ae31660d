package mirror

import (
	"fmt"
	"runtime"
	"testing"

	"ringlog/meta"
	"ringlog/record"
)

func TestHistoryOfTheSource(t *testing.T) {
	mirrored := meta.MirrorPartition{Version: 1, From: 2, Epochs: epochsOf(1, 2, 3, 8)}
	noEpochs, afterGap := meta.MirrorPartition{Version: 1}, mirrored
	afterGap.Lost, afterGap.LostFrom, afterGap.LostTo = 5, 10, 15
	const diverged = "fault 1 at "
	for name, c := range map[string]struct {
		state meta.MirrorPartition
		next  int64
		open  bool
		h     history // leader epoch, start, epoch, end, rejected
		want  string
	}{
		"the first contact":       {meta.MirrorPartition{}, 0, false, history{0, 7, -1, -1, -1}, "from 7, lost 0 [0,0)"},
		"before the first batch":  {mirrored, 0, false, history{4, 2, -1, -1, -1}, "unchanged"},
		"a clean election":        {mirrored, 10, true, history{4, 2, 3, 10, -1}, "unchanged"},
		"a shorter epoch":         {mirrored, 10, false, history{4, 2, 3, 9, -1}, diverged + "9"},
		"an epoch that it lacks":  {mirrored, 10, false, history{4, 2, 1, 12, -1}, diverged + "8"},
		"an older cluster":        {mirrored, 10, false, history{2, 2, -1, -1, -1}, diverged + "2"},
		"no epochs, but shorter":  {noEpochs, 10, false, history{-1, 2, -1, -1, 10}, diverged + "0"},
		"a log without metadata":  {meta.MirrorPartition{}, 10, false, history{4, 2, -1, -1, -1}, diverged + "0"},
		"retention up to the end": {mirrored, 10, true, history{4, 10, 3, 20, 9}, "unchanged"},
		"a gap":                   {mirrored, 10, false, history{4, 15, 3, 20, 10}, "from 2, lost 5 [10,15)"},
		"a gap in a transaction":  {mirrored, 10, true, history{4, 15, 3, 20, 10}, "from 2, lost 7 [8,15)"},
		"a known gap":             {afterGap, 10, false, history{4, 15, 3, 20, -1}, "unchanged"},
		"a gap that has grown":    {afterGap, 9, false, history{4, 17, 3, 20, -1}, "from 2, lost 8 [9,17)"},
		"a second gap":            {afterGap, 20, false, history{4, 22, 3, 30, -1}, "from 2, lost 7 [20,22)"},
	} {
		stable := c.next
		if c.open {
			stable -= 2
		}
		state, changed := verifyHistory(c.state, c.next, stable, c.h, 1)
		got := fmt.Sprintf("from %d, lost %d [%d,%d)", state.From, state.Lost, state.LostFrom, state.LostTo)
		if !changed {
			got = "unchanged"
		} else if faulted(state) {
			got = fmt.Sprint("fault ", state.Fault, " at ", state.FaultOffset)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestTheLastRecordIsCompared(t *testing.T) {
	last, _ := fingerprintAt(batchOf(1, 8, 9, 8, 9), 9)
	for name, c := range map[string]struct {
		data              []byte
		compared, differs bool
	}{
		"rewritten by compaction": {batchOf(1, 5, 12, 9), true, false},
		"removed by compaction":   {one(2, 12), true, false},
		"another record":          {one(2, 9), true, true},
		"no whole batch":          {one(2, 9)[:40], false, false},
	} {
		if compared, differs, err := compareLast(last, 9, c.data); err != nil || compared != c.compared || differs != c.differs {
			t.Errorf("%s: compared %v, differs %v, %v", name, compared, differs, err)
		}
	}
}

func TestLargeRecordsAreComparedInBoundedMemory(t *testing.T) {
	value := make([]byte, 16<<20)
	build := func(codec record.Codec, control bool) record.Batch {
		var b record.Builder
		b.Reset(record.BuilderOptions{Codec: codec, Control: control})
		b.Append(1, nil, value)
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return batch
	}
	last, _ := fingerprintAt(build(record.CodecNone, false), 0)
	same, marker := build(record.CodecGzip, false), build(record.CodecGzip, true)
	value[len(value)-1]++
	other := build(record.CodecGzip, false)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for want, batch := range map[bool]record.Batch{false: same, true: other} {
		if _, differs, err := compareLast(last, 0, batch); differs != want || err != nil {
			t.Errorf("differs: %v, %v; want %v", differs, err, want)
		}
	}
	marker.Marker() // as the replica does with a mirrored control batch
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 4<<20 {
		t.Errorf("allocated %d bytes", after.TotalAlloc-before.TotalAlloc)
	}
}

func TestTheStartFollowsOnlyOverRecordsThatTheSourceStillContinues(t *testing.T) {
	gap := meta.MirrorPartition{From: 2, Lost: 5, LostFrom: 10, LostTo: 15}
	for name, c := range map[string]struct {
		state                    meta.MirrorPartition
		start, sourceStart, want int64
	}{
		"deleted at the source": {meta.MirrorPartition{}, 0, 7, 7},
		"beyond the copy":       {meta.MirrorPartition{}, 0, 21, 0},
		"records before a gap":  {gap, 0, 15, 2},
		"a purge after the gap": {gap, 0, 16, 16},
		"a second gap":          {meta.MirrorPartition{Lost: 7, LostFrom: 10, LostTo: 15}, 0, 15, 15},
		"they have expired":     {gap, 10, 16, 16},
		"diverged":              {meta.MirrorPartition{Fault: meta.MirrorDiverged}, 0, 7, 0},
	} {
		if got := startToFollow(c.state, &meta.TopicConfig{RetentionMillis: -1, RetentionBytes: -1}, c.start < c.state.LostFrom, c.start, 20, c.sourceStart); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestRecordsBeforeAGapAreLeftToLocalRetention(t *testing.T) {
	for _, config := range []meta.TopicConfig{{RetentionMillis: 1, RetentionBytes: -1}, {RetentionMillis: -1, RetentionBytes: 1}, {Compact: true, RetentionMillis: -1, RetentionBytes: -1}} {
		if got := startToFollow(meta.MirrorPartition{Lost: 7, LostFrom: 10, LostTo: 15}, &config, true, 0, 20, 16); got != 0 {
			t.Errorf("the start moves to %d with %+v", got, config)
		}
	}
}

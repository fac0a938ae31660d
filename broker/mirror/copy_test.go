package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ringlog/group/txn"
	"ringlog/meta"
	"ringlog/record"
)

// batchOf returns a transactional batch for the offsets from base to last, with records at the given offsets.
func batchOf(epoch int32, base, last int64, records ...int64) record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: base, LeaderEpoch: epoch, Idempotent: true, Transactional: true, ProducerID: 7})
	for _, offset := range records {
		b.AppendAt(int32(offset-base), 1, nil, fmt.Append(nil, epoch))
	}
	b.SetLastOffsetDelta(int32(last - base))
	batch, _ := b.Build()
	return batch
}

func one(epoch int32, offset int64) record.Batch { return batchOf(epoch, offset, offset, offset) }

// epochsOf takes pairs of an epoch and its start.
func epochsOf(pairs ...int64) (epochs []meta.SourceEpoch) {
	for pair := range slices.Chunk(pairs, 2) {
		epochs = append(epochs, meta.SourceEpoch{Epoch: int32(pair[0]), Start: pair[1]})
	}
	return epochs
}

func (p copyPlan) String() string {
	var words []string
	for _, b := range p.batches {
		words = append(words, fmt.Sprintf("%s%d-%d", map[bool]string{false: "fill "}[b.HasProducerID()], b.BaseOffset(), b.LastOffset()))
	}
	if p.epochsChanged > 0 {
		words = append(words, fmt.Sprint(p.epochs))
	}
	return strings.Join(words, ", ") + map[bool]string{true: " compacted"}[p.compactedBelow > 0] + map[bool]string{true: "diverged"}[p.diverged]
}

func TestPlanContinuesTheLogWithoutHoles(t *testing.T) {
	corrupt, old := one(1, 10), make(record.Batch, 40)
	corrupt[len(corrupt)-1]++
	old[11], old[16] = 28, 1
	for name, c := range map[string]struct {
		position, sourceEnd int64
		data                record.Batch
		want                string
	}{
		"contiguous":            {10, 12, slices.Concat(one(1, 10), one(1, 11)), "10-10, 11-11"},
		"a partial batch":       {10, 12, slices.Concat(one(1, 10), one(1, 11)[:30]), "10-10"},
		"nothing yet":           {10, 20, nil, ""},
		"an older batch":        {10, 11, slices.Concat(one(1, 9), one(1, 10)), "10-10"},
		"a gap and a new epoch": {10, 20, one(2, 15), "fill 10-14, 15-15, [{1 0} {2 10}] compacted"},
		"a gap beyond 32 bits":  {10, 1 << 40, one(1, 10+1<<31), "fill 10-1073741833, fill 1073741834-2147483657, 2147483658-2147483658 compacted"},
		"an emptied batch":      {10, 20, batchOf(1, 10, 12), "fill 10-12 compacted"},
		"an extended batch":     {10, 20, batchOf(1, 8, 12, 8), "fill 10-12 compacted"},
		"other batch bounds":    {10, 20, batchOf(1, 9, 10, 9, 10), "diverged"},
		"a start in a batch":    {14, 20, batchOf(1, 13, 14, 13, 14), "fill 10-12, 13-14"},
		"an empty source":       {14, 14, nil, "fill 10-13, [{1 0} {-1 10}]"},
		"a start, no batch yet": {14, 20, nil, ""},
		"corruption later":      {10, 20, slices.Concat(one(1, 10), corrupt), "10-10"},
		"corruption":            {10, 20, corrupt, "checksum"},
		"a corrupt base offset": {10, 20, one(1, 1<<20), "beyond the source's high watermark"},
		"an old format":         {10, 20, old, "message format 1"},
	} {
		plan, err := planCopy(epochsOf(1, 0), 10, fetched{c.position, c.sourceEnd, c.data})
		if err == nil && plan.String() != c.want || err != nil && (c.want == "" || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %q, %v; want %q", name, plan, err, c.want)
		}
	}
	if _, err := planCopy(nil, 0, fetched{1 << 60, 1 << 60, nil}); !errors.Is(err, errUnsupported) {
		t.Errorf("an absurd start offset: %v", err)
	}
}

func TestEpochsOfBatchesThatWereNeverStoredAreReplaced(t *testing.T) {
	plan, _ := planCopy(epochsOf(1, 0, 5, 11), 10, fetched{10, 20, batchOf(1, 10, 11, 10, 11)})
	if plan.String() != "10-11, [{1 0}]" {
		t.Errorf("%s", plan)
	}
}

func TestEpochsAreBounded(t *testing.T) {
	var data []byte
	for offset := range int64(200) {
		data = append(data, one(int32(offset), offset)...)
	}
	var plan copyPlan
	for plan.next < 200 {
		before := plan.next
		plan, _ = planCopy(plan.epochs, before, fetched{before, 200, data})
		if len(plan.epochs) > meta.SourceEpochsMax || epochAt(plan.epochs, before-1) != int32(before-1) || epochAt(plan.epochs, before) != int32(before) {
			t.Fatalf("after offset %d: %v", before, plan.epochs)
		}
	}
}

func TestCompactionNeedsAnAuditOfACopyThatIsTooFarBehind(t *testing.T) {
	const day = 86_400_000
	state, config := meta.MirrorPartition{From: 5, SyncedMillis: day}, meta.TopicConfig{Compact: true, TombstoneMillis: day}
	compacted := copyPlan{compactedBelow: 12}
	for name, c := range map[string]struct {
		plan             copyPlan
		verdict          verdict
		next, synced, at int64
		agreed           bool
		want             string
	}{
		"in time":            {compacted, verdict{}, 10, 0, 2 * day, true, "append"},
		"too late":           {compacted, verdict{}, 10, 0, 2*day + 1, true, "audit"},
		"audited":            {compacted, verdict{end: 12}, 10, 0, 9 * day, true, "append"},
		"beyond the audit":   {compacted, verdict{end: 11}, 10, 0, 9 * day, true, "audit"},
		"a missed tombstone": {compacted, verdict{missed: true, end: 12}, 10, 0, 9 * day, true, "store fault 3"},
		"nothing removed":    {copyPlan{}, verdict{}, 10, 0, 9 * day, true, "append"},
		"nothing copied yet": {compacted, verdict{}, 5, 0, 9 * day, true, "store fault 0"},
		"in sync since":      {compacted, verdict{}, 10, 9 * day, 9 * day, true, "store fault 0"},
		"a new epoch":        {copyPlan{epochsChanged: 1}, verdict{}, 10, 0, day, true, "store fault 0"},
		"diverged":           {copyPlan{diverged: true}, verdict{}, 10, 0, day, true, "store fault 1"},
		"no agreed time":     {compacted, verdict{}, 10, 9 * day, 9 * day, false, "audit"},
		"it is not stored":   {copyPlan{}, verdict{}, 10, 9 * day, 9 * day, false, "append"},
	} {
		got := "append"
		if report, needsAudit := c.plan.stateAfter(state, &config, &c.verdict, c.next, c.synced, c.at, c.agreed); needsAudit {
			got = "audit"
		} else if report != nil {
			got = fmt.Sprint("store fault ", report.Fault)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func FuzzPlanCopy(f *testing.F) {
	f.Add([]byte(slices.Concat(one(1, 10), batchOf(2, 15, 20, 16))), uint16(0), uint32(30))
	f.Fuzz(func(t *testing.T, data []byte, ahead uint16, sourceEnd uint32) {
		next := int64(10)
		plan, _ := planCopy(nil, next, fetched{next + int64(ahead), int64(sourceEnd), data})
		for _, batch := range plan.batches {
			if batch.BaseOffset() != next || batch.Check() != nil {
				t.Fatalf("%s", plan)
			}
			next = batch.LastOffset() + 1
		}
	})
}

func TestAbortMarkersTakeOnlyOffsetsThatTheSourceHasDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		fetched
		markers int
		fault   bool
	}{
		"a large gap":                 {fetched{15, 16, one(1, 15)}, 2, false},
		"just enough":                 {fetched{12, 13, one(1, 12)}, 2, false},
		"an empty source":             {fetched{15, 15, nil}, 2, false},
		"too small":                   {fetched{11, 16, one(1, 15)}, 0, true},
		"a batch that narrows it":     {fetched{12, 13, batchOf(1, 11, 12, 11, 12)}, 0, true},
		"a batch that closes it":      {fetched{11, 12, batchOf(1, 10, 11, 10, 11)}, 0, false},
		"compaction, after the abort": {fetched{10, 16, one(1, 15)}, 0, false},
	} {
		plan, err := planCopy(nil, 10, c.fetched)
		if err == nil {
			err = plan.abortInGap([]txn.Producer{{ID: 1}, {ID: 2}}, c.position, 1)
		}
		markers, next := 0, int64(10)
		for _, batch := range plan.batches {
			if kind, _, ok := batch.Marker(); ok && kind == record.ControlAbort {
				markers++
			}
			if batch.BaseOffset() != next {
				t.Errorf("%s: a batch at %d, want %d", name, batch.BaseOffset(), next)
			}
			next = batch.LastOffset() + 1
		}
		if err != nil || markers != c.markers || plan.lostMarkers != c.fault || next != c.sourceEnd {
			t.Errorf("%s: %d markers, fault %v, end %d, %v", name, markers, plan.lostMarkers, next, err)
		}
	}
}

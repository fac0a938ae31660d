package repairer

import (
	"fmt"
	"testing"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/salvage"
)

func TestPatchAcceptsOnlyExplainedDifferences(t *testing.T) {
	batch := func(offset, millis int64) record.Batch {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: 6})
		if millis > 0 {
			b.Append(millis, nil, nil)
		}
		b.SetLastOffsetDelta(0)
		built, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return built
	}
	const accepted, unresolved = "[{{0 3} true}]", "[{{0 3} false}]"
	const empty, same, other = 0, 1, 2
	for name, c := range map[string]struct {
		partition        meta.Partition
		fetched, cleaned int64
		want             string
	}{
		"equal":                    {fetched: same, want: "[]"},
		"compacted away":           {fetched: empty, cleaned: 3, want: accepted},
		"empty without compaction": {fetched: empty, want: unresolved},
		"other despite compaction": {fetched: other, cleaned: 3, want: unresolved},
		"later unclean election":   {partition: meta.Partition{UncleanEpoch: 7}, fetched: other, want: accepted},
		"earlier unclean election": {partition: meta.Partition{UncleanEpoch: 6}, fetched: other, want: unresolved},
		"gap":                      {partition: meta.Partition{Gaps: []meta.Gap{{To: 3, Epoch: 6}}}, want: accepted},
		"earlier gap":              {partition: meta.Partition{Gaps: []meta.Gap{{To: 3, Epoch: 5}}}, want: unresolved},
		"shorter gap":              {partition: meta.Partition{Gaps: []meta.Gap{{To: 1, Epoch: 6}}}, want: "[{{0 3} true} {{1 3} false}]"},
	} {
		g := overwriteGuard{damaged: damagedLogOf(c.partition)}
		for offset := range int64(4) {
			g.intact = append(g.intact, salvage.FingerprintOf(batch(offset, same)))
		}
		for offset := range int64(3) {
			d, err := g.unsaved(engine.Defect{OffsetRange: engine.OffsetRange{To: 3}}, offset, engine.PatchBatches{Batches: batch(offset, c.fetched), Cleaned: c.cleaned})
			if err != nil {
				t.Fatal(err)
			} else if d != nil {
				g.saved = append(g.saved, *d)
			}
		}
		if got := fmt.Sprint(g.saved); got != c.want {
			t.Errorf("%s: entries %s, want %s", name, got, c.want)
		}
	}

	// An explained difference must not hide an earlier one in the same response.
	g := overwriteGuard{damaged: damagedLogOf(meta.Partition{}), intact: []salvage.Fingerprint{salvage.FingerprintOf(batch(0, same)), salvage.FingerprintOf(batch(1, same))}}
	d, err := g.unsaved(engine.Defect{OffsetRange: engine.OffsetRange{To: 2}}, 0, engine.PatchBatches{Batches: append(batch(0, other), batch(1, empty)...), Cleaned: 2})
	if err != nil || d == nil || d.accepted {
		t.Errorf("mixed differences: %v, %v", d, err)
	}
}

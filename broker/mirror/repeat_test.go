package mirror

import (
	"slices"
	"testing"

	"ringlog/meta"
	"ringlog/record"
)

func TestTheEndMarkerOfARinglogSourceIsNoRecord(t *testing.T) {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: 9, LeaderEpoch: 1, Control: true, Transactional: true})
	b.AppendEndTransaction(1234, record.ControlCommit, 0)
	marker, _ := b.Build()
	last, _ := fingerprintAt(one(1, 9), 9)
	if compared, differs, err := compareLast(last, 9, marker); !compared || differs || err != nil {
		t.Errorf("compared %v, differs %v, %v", compared, differs, err)
	}
	plan, err := planCopy(epochsOf(1, 0), 9, fetched{9, 10, marker})
	if err != nil || plan.next != 10 || plan.compactedBelow == 0 || plan.batches[0].RecordCount() != 0 {
		t.Errorf("the marker is copied as %v: %v", plan, err)
	}
}

func TestManyGapsInOneResponseAreBounded(t *testing.T) {
	data := slices.Concat(one(1, gapMax), one(1, 2*gapMax), one(1, 3*gapMax))
	if plan, err := planCopy(nil, 0, fetched{0, 4 * gapMax, data}); err != nil || plan.next != gapMax+1 {
		t.Errorf("%d batches up to offset %d: %v", len(plan.batches), plan.next, err)
	}
}

func TestSealingAgainKeepsTheEndAndTheAbortedTransactions(t *testing.T) {
	noted := withEnd(meta.MirrorPartition{}, 10, 2)
	for markers := range 3 {
		if got := withEnd(noted, 10+int64(markers), 2-markers); got.End != 10 || got.Aborted != 2 {
			t.Errorf("after %d markers: %+v", markers, got)
		}
	}
}

func TestADivergenceIsShownAfterFailover(t *testing.T) {
	topic := &meta.Topic{Partitions: make([]meta.Partition, 1), Mirror: &meta.TopicMirror{
		Phase: meta.MirrorPromoted, Partitions: []meta.MirrorPartition{{End: 100, Fault: meta.MirrorDiverged, FaultOffset: 90}},
	}}
	status := storedStatus(&meta.Mirror{}, topic, 0)
	if status.DivergedAt == nil || *status.DivergedAt != 90 {
		t.Errorf("%+v", status)
	}
	expectSentence(t, []string{status.Detail}, "at offset 90")
}

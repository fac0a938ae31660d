package skew

import "testing"

func TestAdviceNamesExactlyTheHotPartitions(t *testing.T) {
	for busiest, hot := range map[float64]bool{2: false, 3: true, 1000: true} {
		top := Rank([]float64{1, busiest}, 1)[0]
		if advice := Advice(batchesPerSecondBusy, recordsPerBatchFew, top.Partition, top.Ratio); top.Partition != 1 || top.Hot != hot || (advice != "") != hot {
			t.Errorf("1 to %v: %+v, advice %q", busiest, top, advice)
		}
	}
}

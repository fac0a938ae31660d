package salvage

import "testing"

func TestInspectFindsTheStartOfTheHighestEpoch(t *testing.T) {
	r := newRig(t)
	remains, err := r.newLog(1, "113 331").source().Inspect(t.Context(), 0, false, func(int) {})
	r.check(err)
	r.equal("epoch and start", []int64{int64(remains.EpochMax), remains.EpochMaxStart}, []int64{3, 2})
}

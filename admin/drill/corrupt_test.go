package drill

import (
	"testing"

	"ringlog/test/kit/testenv"
)

func TestCorruptReplicasRepairEachOther(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	report, err := Scenarios["corrupt-replicas"].Execute(t.Context(), testOptions(t))
	expectIntact(t, report, err)
}

package drill

import (
	"testing"
	"time"

	"ringlog/test/kit/testenv"
)

func TestLoseMajorityKeepsEveryAcknowledgedRecord(t *testing.T) {
	t.Parallel()
	options := testOptions(t)
	options.Transactions, options.Partitions, options.Interval = true, testPartitions, testenv.Volume(100*time.Millisecond, sendInterval)
	options.Cluster.Settings = []string{"ringlog.journal.bytes=4MiB", "transaction.state.log.num.partitions=" + testenv.Volume("3", "50")} // with the default session, a busy machine does not fence the survivor
	report, err := Scenarios["lose-majority"].Execute(t.Context(), options)
	expectIntact(t, report, err)
}

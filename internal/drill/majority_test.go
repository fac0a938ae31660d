package drill

import "testing"

func TestLoseMajorityKeepsEveryAcknowledgedRecord(t *testing.T) {
	t.Parallel()
	options := testOptions(t)
	options.Transactions = true
	options.Cluster.Settings = []string{"ringlog.journal.bytes=4MiB"} // with the default session, a busy machine does not fence the survivor
	report, err := Scenarios["lose-majority"].Execute(t.Context(), options)
	expectIntact(t, report, err)
}

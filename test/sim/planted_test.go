//go:build planted

package sim

import (
	"fmt"
	"testing"

	"ringlog/internal/base/planted"
)

func TestPlantedBugsAreCaught(t *testing.T) {
	for _, c := range []struct {
		bug planted.Bug
		by  invariant
		run scenario
	}{
		{planted.KeepLeaderEpoch, oneLeader, runCluster},
		{planted.AcknowledgeRetryEarly, acknowledged, runCluster},
		{planted.IgnoreProposedMember, electable, runCluster},
		{planted.SkipEpochComparison, agreement, runCluster},
		{planted.SkipConfirmation, noRegression, runCluster},
		{planted.IgnoreMinISR, highWatermark, runCluster},
		{planted.ReportUnsynced, progress, runCluster},
		{planted.IgnorePartitionEpoch, fencing, runCluster},
		{planted.ControlEarly, fencing, runCluster},
		{planted.ExtendExpiredLease, lease, runSilentLeaders},
		{planted.TrustDeposedController, lease, runSilentLeaders},
		{planted.FenceUnconfirmed, lease, runSilentLeaders},
		{planted.ForgetProducers, idempotence, runCluster},
		{planted.LoadUncommitted, groupOffsets, runCluster},
		{planted.ReuseRaftID, metadata, runCluster},
		{planted.DropPreviousLog, deletion, runCluster},
		{planted.ElectWithoutComparing, acknowledged, runStaleRestore},
		{planted.ForgetAborted, abortedRead, runTransactions},
		{planted.RepeatMarker, tornTransaction, runTransactions},
		{planted.AbortPreparedCommit, lostWrite, runTransactions},
		{planted.SkipVerification, stuckTransaction, runTransactions},
	} {
		t.Run(string(c.by), func(t *testing.T) {
			defer func() { planted.Active = 0 }()
			planted.Active = c.bug
			seed, violation := hunt(t, c.run, c.by)
			t.Logf("seed %d: %s", seed, violation)
			planted.Active = 0
			if w := c.run(t, seed, ""); w.violated != "" {
				t.Errorf("without the bug: %s", w.violation)
			}
		})
	}
}

// hunt returns the first seed that violates an invariant.
func hunt(t *testing.T, run scenario, hunted invariant) (seed uint64, violation string) {
	for violation == "" {
		if seed++; seed > 500 {
			t.Fatal("no seed catches the bug")
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { violation = run(t, seed, hunted).violation })
	}
	return seed, violation
}

//go:build planted

package group

import (
	"testing"

	"ringlog/internal/base/planted"
)

func TestPlantedShareBugsAreCaught(t *testing.T) {
	for _, c := range []struct {
		bug       planted.Bug
		invariant string
	}{
		{planted.ConfirmUnstored, acceptedOnce},
		{planted.ForgetLocked, nothingSkipped},
		{planted.KeepDivergedState, nothingSkipped},
		{planted.IgnoreHolder, exclusiveLock},
		{planted.DeliverExhausted, deliveryCount},
		{planted.IgnoreOwnerToken, staleStore},
		{planted.IgnoreStoreSequence, staleStore},
		{planted.DeliverAborted, committedOnly},
		{planted.ForgetDeadLetters, deadLetter},
		{planted.ForgetDueTime, dueTime},
		{planted.IgnoreLockLimit, bounded},
		{planted.IgnoreKeyOrder, keyOrder},
	} {
		t.Run(c.invariant, func(t *testing.T) {
			defer func() { planted.Active = 0 }()
			planted.Active = c.bug
			for seed := range uint64(400) { // TestShareModel passes with these
				if violation, ok := runShareModel(t, seed)[c.invariant]; ok {
					t.Logf("seed %d: %s", seed, violation)
					return
				}
			}
			t.Fatal("no seed catches the bug")
		})
	}
}

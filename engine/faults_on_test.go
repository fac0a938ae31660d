//go:build planted

package engine

import "testing"

func TestPlantedRingReuseIsCaught(t *testing.T) {
	checkRingReuse(t, faults{reuseBeforeCheckpoint: true})
}

func TestPlantedTombstoneRemovalIsCaught(t *testing.T) {
	checkTombstonesAfterSkippedSegment(t, faults{forgetSkipped: true})
}

func TestPlantedStagingOverwriteIsCaught(t *testing.T) {
	checkStagedBatchesAfterKill(t, faults{freeStagedEarly: true})
}

func TestPlantedEarlyAcknowledgementIsCaught(t *testing.T) {
	for name, c := range predecessorCases {
		t.Run(name, func(t *testing.T) {
			if s := c.play(t, Options{}.Breaking(c.broken).faults); s.cutPower() == nil {
				t.Errorf("no power cut exposes %d early acknowledgements", s.acknowledged())
			}
		})
	}
}

// This is the control for TestFaultBranchesAreNotCompiled. A branch that only jumps may have no instruction of its own.
func TestPlantedFaultBranchesAreCompiled(t *testing.T) {
	compiled, absent := faultBranches(t)
	t.Logf("%d branches have machine code; these have none: %v", len(compiled), absent)
	if len(compiled) <= len(absent) {
		t.Error("most branches have no machine code")
	}
}

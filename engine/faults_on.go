//go:build planted

package engine

import "ringlog/engine/internal/rule"

const faultsCompiled = true

// faultSwitch breaks one rule.
type faultSwitch bool

func (f faultSwitch) on() bool { return bool(f) }

func (f *faults) enable(r rule.Rule) { *f.of(r) = true }

// of returns the switch of a rule.
func (f *faults) of(r rule.Rule) *faultSwitch {
	return map[rule.Rule]*faultSwitch{
		rule.FlushCoversInFlight:   &f.flushCoversInFlight,
		rule.ReleaseOutOfOrder:     &f.releaseOutOfOrder,
		rule.AcknowledgeWritten:    &f.acknowledgeWritten,
		rule.FlushOneFile:          &f.flushOneFile,
		rule.CountShortWrites:      &f.countShortWrites,
		rule.AcknowledgeUnnamed:    &f.ackUnnamedSegment,
		rule.SkipDirectorySync:     &f.skipDirectorySync,
		rule.SkipFileFlush:         &f.skipFileFlush,
		rule.PublishStartEarly:     &f.publishStartEarly,
		rule.RetryFailedFlush:      &f.retryFailedFlush,
		rule.KeepLeftovers:         &f.keepLeftovers,
		rule.TrustCheckpointEnd:    &f.trustCheckpointEnd,
		rule.OpenBeforeFlush:       &f.openBeforeFlush,
		rule.FlushActiveOnly:       &f.flushActiveOnly,
		rule.TrustNames:            &f.trustNames,
		rule.IgnoreLimit:           &f.ignoreLimit,
		rule.OverlapTailBlock:      &f.overlapTailBlock,
		rule.SealBeforeFlush:       &f.sealBeforeFlush,
		rule.TrustIndex:            &f.trustIndex,
		rule.KeepSideState:         &f.keepSideState,
		rule.MoveUnflushed:         &f.moveUnflushed,
		rule.ForgetCut:             &f.forgetCut,
		rule.RecycleBeforeManifest: &f.recycleBeforeManifest,
		rule.DirectInFlight:        &f.directInFlight,
		rule.LeaveDirectEarly:      &f.leaveDirectEarly,
		rule.TrimBeforeSync:        &f.trimBeforeSync,
		rule.TrimByWritten:         &f.trimByWritten,
		rule.ReuseBeforeCheckpoint: &f.reuseBeforeCheckpoint,
		rule.KeepRun:               &f.keepRun,
		rule.ApplyDropped:          &f.applyDropped,
		rule.TrustDamage:           &f.trustDamage,
		rule.ApplyOlderGen:         &f.applyOlderGen,
		rule.SkipGaps:              &f.skipGaps,
		rule.ForgetSpill:           &f.forgetSpill,
		rule.ClaimFlushed:          &f.claimFlushed,
		rule.CheckpointAhead:       &f.checkpointAhead,
		rule.SwapBeforeManifest:    &f.swapBeforeManifest,
		rule.SwapUnflushed:         &f.swapUnflushed,
		rule.ForgetProducers:       &f.forgetProducers,
		rule.ForgetSkipped:         &f.forgetSkipped,
		rule.IgnoreStaged:          &f.ignoreStaged,
		rule.FreeStagedEarly:       &f.freeStagedEarly,
		rule.CountStagedGap:        &f.countStagedGap,
		rule.DurableCoversEarlier:  &f.durableCoversEarlier,
		rule.AcknowledgeOutOfOrder: &f.acknowledgeOutOfOrder,
	}[r]
}

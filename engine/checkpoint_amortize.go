package engine

// A checkpoint lists all logs of a shard. A program that creates, truncates or deletes one log after another would pay
// for one each time, so Options.AmortizeCheckpoints makes such operations share them.

// amortizedFrom is the size of a checkpoint from which deletions wait for each other.
const amortizedFrom = 16 << 10

// defersCheckpoint reports whether the log should stay in the journal, because its next segment write would need a
// checkpoint that is larger than the write. The next trim of the journal writes one for all such logs.
func (l *Log) defersCheckpoint() bool {
	s := l.shard
	return s.options.AmortizeCheckpoints && (l.writes.unrecorded || l.awaitsEpochCheckpoint()) && l.unsubmitted() < s.reserve.stored
}

// manifestCoversEpochs reports whether the log was truncated since the last checkpoint, and its manifest has every epoch.
// Recovery then takes the epochs from the manifest alone: see segment.CheckpointLog.EpochHistory.
func (l *Log) manifestCoversEpochs() bool {
	recorded := l.writes.epochs
	return l.shard.options.AmortizeCheckpoints && recorded.enabled && recorded.gen < l.gen && l.epochVersion().certain && !l.hasUnsavedEpochs()
}

// gatherDeletions waits for further deletions before the one at hand trims the journal, and lets that trim cover them.
func (k *checkpointer) gatherDeletions(j *job, r *removal) error {
	s := j.shard
	if !s.options.AmortizeCheckpoints || s.reserve.stored < amortizedFrom || s.journal.liveFrom >= r.sequence {
		return nil
	}
	err := j.sleep(s.options.CheckpointInterval)
	r.sequence = s.journal.sequence
	return err
}

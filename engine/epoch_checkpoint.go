package engine

import (
	"slices"

	"ringlog/engine/segment"
	"ringlog/record"
)

// A batch's checksum does not cover its leader epoch, so a segment gets no batch before the shard's checkpoint has that
// epoch (rule 19). The journal and the staging file need not wait: their checksums cover it.
//
// A restored checkpoint may lack the newest epochs. Recovery drops its history if, above its durable end, two or more
// intact batches in a row have later epochs and no batch of a known epoch follows them. A single such batch looks like
// corruption and is quarantined.

// EnableEpochCheckpoints makes recovery independent of the leader epochs in batch headers. Older releases cannot read
// such checkpoints, so the caller must first make sure that they reject the directory. It stays on after a restart.
func (e *Engine) EnableEpochCheckpoints() { e.epochCheckpoints.Store(true) }

// epochVersion identifies a state of an open log's epochs, which only grow within a generation.
type epochVersion struct {
	enabled bool
	certain bool // no epoch is a guess
	gen     uint64
	last    int32
}

func (l *Log) epochVersion() epochVersion {
	if !l.shard.engine.epochCheckpoints.Load() {
		return epochVersion{}
	}
	r := &l.replication
	guessed := len(l.side.epochsGuessed) > 0 || r.epochUnconfirmed && (r.enabled || l.epochLead < 0)
	return epochVersion{enabled: true, certain: !guessed, gen: l.gen, last: l.lastEpoch()}
}

// awaitsEpochCheckpoint reports whether segment writes must wait for a checkpoint. They also do after the log is
// opened, because the old entry may have epochs whose batches were lost.
func (l *Log) awaitsEpochCheckpoint() bool {
	return l.writes.epochs != l.epochVersion() && !l.manifestCoversEpochs()
}

// storedEpochs returns the epochs that a recovery may need: those from the durable start offset on.
func (l *Log) storedEpochs() []segment.Epoch {
	if len(l.side.epochsPruned) == 0 {
		return l.epochs
	}
	return slices.Concat(l.side.epochsPruned, l.epochs)
}

// loadCheckpoint takes the log's checkpoint entry and its epoch history.
func (r *recovery) loadCheckpoint() {
	r.checkpoint, r.hasCheckpoint = r.log.shard.checkpointer.checkpointOf(r.log, r.manifest)
	r.epochs, r.epochsComplete = r.checkpoint.EpochHistory(r.manifest)
}

// noteReplayedEpoch takes the epoch of a batch from the journal, which may be newer than the checkpoint.
func (r *recovery) noteReplayedEpoch(batch record.Batch) {
	if r.epochsComplete && (epochAt(r.epochs, batch.BaseOffset()+1) != batch.LeaderEpoch() || epochAt(r.epochs, batch.LastOffset()+1) != batch.LeaderEpoch()) {
		r.epochs = segment.WithEpoch(r.epochs, segment.Epoch{Epoch: batch.LeaderEpoch(), Start: batch.BaseOffset()})
	}
}

// keepEpochHistory passes the history on to the checkpoint entry that replaces the journal.
func (r *recovery) keepEpochHistory() {
	if r.epochsComplete {
		r.logReplay.result.SetEpochHistory(r.epochs)
	}
}

// dropOutdatedEpochs makes recovery read epochs from the batch headers if a checkpoint is lost or was replaced by an
// older one. The remaining entries may then be older than the segments, because logs move between shards.
func (m *journalReplay) dropOutdatedEpochs() {
	if len(m.unreliableCheckpoints()) > 0 {
		for i := range m.shard.checkpointer.loaded {
			m.shard.checkpointer.loaded[i].Recent = nil
		}
	}
}

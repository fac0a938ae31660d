package engine

import (
	"slices"
	"time"

	"ringlog/engine/segment"
)

// epochSavePause spreads the manifest writes of a shard after a failover of many partitions.
const epochSavePause = 100 * time.Millisecond

// epochSaver writes new leader epochs to the manifests in the background. That keeps the checkpoint small. Without
// EnableEpochCheckpoints only the batches have them until then, outside their checksums.
type epochSaver struct {
	queue logList
	timer timer
}

// start queues the logs with unsaved epochs, unless the previous round is still running.
func (e *epochSaver) start(s *shard) {
	if e.queue.count > 0 {
		return
	}
	for l := range s.logs.all {
		if l.hasUnsavedEpochs() {
			e.queue.push(l)
		}
	}
	e.schedule(s)
}

func (e *epochSaver) schedule(s *shard) {
	pause := epochSavePause
	if s.saturated() || s.stage.large() { // each save commits the metadata of all busy files, twice
		pause *= 20
	}
	if e.queue.count > 0 {
		s.timers.set(&e.timer, s.now+pause, e)
	}
}

func (e *epochSaver) expire(s *shard) {
	for e.queue.count > 0 {
		l := e.queue.pop()
		if s.owns(l) && !s.closing && l.hasUnsavedEpochs() && l.lastEpochIsDurable() && !s.outOfSpace() {
			l.remember()
			break
		}
	}
	e.schedule(s)
}

func (l *Log) hasUnsavedEpochs() bool { return !slices.Equal(l.epochs, l.side.epochsSaved) }

// lastEpochIsDurable reports whether a batch of the last epoch would survive a crash. Older releases lack forgetLostEpochs.
func (l *Log) lastEpochIsDurable() bool { return l.epochAt(l.durable) == l.lastEpoch() }

// forgetLostEpochs removes the epochs whose batches a crash has lost from the manifest. Their offsets may get another
// epoch now, which the next recovery would take for corruption.
func (r *recovery) forgetLostEpochs(j *job) error {
	l := r.log
	if l.quarantine != nil || !slices.ContainsFunc(l.side.epochsSaved, func(e segment.Epoch) bool { return e.Start >= l.next.offset }) {
		return nil
	}
	return r.replaceManifest(j)
}

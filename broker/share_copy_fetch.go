package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/record"
)

// A fetch returns dead letters only once this broker's metadata lists their sources. Frontends authorize again after
// the fetch, so the ACLs of those sources apply.

const (
	// copyRecordingWait is how long a read waits for sources to be recorded. The recording continues without it.
	copyRecordingWait = 500 * time.Millisecond
	// tracedBatchesMax bounds copyRecordings.traced. It exceeds the batches of letters in a fetch of the default size.
	tracedBatchesMax = 1 << 18
	// tracedLettersMax is the number of chained letters after which a recording takes no further batch.
	tracedLettersMax = 50_000
)

var errCopiesUnrecorded = fmt.Errorf("%w: the sources of the dead letters are not recorded yet", ErrOffsetNotAvailable)

// copyRecordings has the recordings of sources that reads have started.
type copyRecordings struct {
	mu sync.Mutex
	// running has a channel that is closed if the recording succeeds.
	running map[SharePartition]chan struct{}
	// traced has batches of chained letters whose sources are all recorded.
	traced map[letterBatch]bool
}

type letterBatch struct {
	SharePartition
	crc    uint32
	offset int64
}

func (b *Broker) guardsCopies(topic *Topic) bool {
	if !b.recordsCopySources() {
		return false
	}
	current, exists := b.Image().TopicByID(topic.ID) // the setting may have been turned on while the fetch waited
	return topic.local().TakesLetters() || exists && current != topic.Topic && current.TakesDeadLetters()
}

// CopySourcesIndex returns the index of metadata that lists the sources of the dead letters fetched from a topic so far,
// or 0 if the topic is not guarded. Another broker must apply it before it authorizes their reader.
func (b *Broker) CopySourcesIndex(topic *Topic) uint64 {
	if !b.guardsCopies(topic) {
		return 0
	}
	return b.Image().Index
}

// finish ends a fetch that may have batches.
func (f *Fetch) finish() {
	for i := 0; i < len(f.Parts) && !f.internal && !f.guarded; i++ {
		f.guarded = len(f.Parts[i].Batches) > 0 && f.broker.guardsCopies(f.Parts[i].Topic)
	}
	if f.guarded {
		go f.finishGuarded()
		return
	}
	f.Done(f)
}

func (f *Fetch) finishGuarded() {
	ctx, cancel := context.WithTimeout(f.broker.closing, copyRecordingWait)
	defer cancel()
	for i := range f.Parts {
		if part := &f.Parts[i]; len(part.Batches) > 0 && f.broker.AwaitCopySources(ctx, part.Topic, part.Partition, part.Batches) != nil {
			part.Batches, part.Bytes, part.Aborted, part.Withheld = nil, 0, nil, true
		}
	}
	f.Done(f)
}

// AwaitCopySources returns nil once this broker's metadata lists the sources of the dead letters in batches of a
// partition, or a retriable error after a short wait. The caller then authorizes the reader. Fetch calls it itself.
func (b *Broker) AwaitCopySources(ctx context.Context, topic *Topic, partition int32, batches [][]byte) error {
	if !b.guardsCopies(topic) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, copyRecordingWait)
	defer cancel()
	for id := (SharePartition{topic.ID, partition}); ; {
		found, chained := b.inspectLetters(topic, id, batches)
		if len(chained) == 0 && len(found.missing()) == 0 {
			return nil
		}
		select {
		case <-b.copyRecordings.start(id, found, chained):
		case <-ctx.Done(): // also after a failure, which paces the client's retries
			return errCopiesUnrecorded
		}
	}
}

// inspectLetters returns the sources that batches name, and the batches whose letters have yet to be traced.
func (b *Broker) inspectLetters(topic *Topic, id SharePartition, batches [][]byte) (found *sourceSet, chained []letterBatch) {
	found = b.knownSources(topic.Topic)
	found.traces = true
	for i := range batches {
		// A client cannot read past a malformed batch either.
		_, _, _ = node.VisitAll(batches[i:i+1], 0, func(batch record.Batch) (bool, error) {
			key, before := letterBatch{id, batch.CRC(), batch.BaseOffset()}, len(found.earlier)
			if before < tracedLettersMax && !b.copyRecordings.isTraced(key) {
				if found.add(batch); len(found.earlier) > before {
					chained = append(chained, key)
				}
			}
			return true, nil
		})
	}
	return found, chained
}

func (r *copyRecordings) isTraced(batch letterBatch) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.traced[batch]
}

// start records the sources in the background, unless the partition has a recording. It returns the one that runs.
func (r *copyRecordings) start(id SharePartition, found *sourceSet, chained []letterBatch) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running == nil {
		r.running, r.traced = map[SharePartition]chan struct{}{}, map[letterBatch]bool{}
	}
	if r.running[id] == nil {
		r.running[id] = make(chan struct{})
		go r.run(id, found, chained)
	}
	return r.running[id]
}

func (r *copyRecordings) run(id SharePartition, found *sourceSet, chained []letterBatch) {
	b := found.broker
	err := found.trace(b.closing)
	if err == nil {
		err = b.proposeCopySources(b.closing, found.topic, found.missing())
	}
	if err != nil && b.closing.Err() == nil {
		b.limitedLogger.Warn("dead letters are withheld until their sources are recorded", "topic", found.topic.Name, "partition", id.Partition, "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		if len(r.traced)+len(chained) > tracedBatchesMax {
			clear(r.traced)
		}
		for _, batch := range chained {
			r.traced[batch] = true
		}
		close(r.running[id])
	}
	delete(r.running, id)
}

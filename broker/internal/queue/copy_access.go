package queue

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication"
)

// checkCopy returns an error if a reader of target may not read all records of source.
func (s *Service) checkCopy(source, target string) error {
	if s.Options.CheckCopy == nil {
		return nil
	}
	for _, origin := range append([]string{source}, s.Image().CopySources(source)...) {
		if err := s.Options.CheckCopy(origin, target); err != nil {
			return err
		}
	}
	return nil
}

// protectCopies makes reading target require Read on source, so that no later ACL or setting exposes the copies. The
// target's leader must apply this broker's metadata before it appends them.
func (s *Service) protectCopies(ctx context.Context, source string, target *node.Topic) error {
	if !s.recordsCopySources() {
		return nil
	}
	if err := s.proposeCopySources(ctx, target.Topic, s.missingCopySources(target.Topic, []string{source})); err != nil {
		return err
	}
	if s.checkCopy(source, target.Name) != nil { // a follower could know that grant, and not yet the sources, whoever recorded them
		return errors.New("the readers of the dead-letter topic have changed")
	}
	return nil
}

func (s *Service) recordsCopySources() bool { return s.Options.CheckCopy != nil }

// missingCopySources returns those of sources, and of their own sources, that the metadata does not list for target.
func (s *Service) missingCopySources(target *meta.Topic, sources []string) []string {
	image, missing := s.Image(), map[string]bool{}
	known := image.RecordedCopySources(target.Name)
	for _, source := range sources {
		for _, origin := range append([]string{source}, image.RecordedCopySources(source)...) {
			if _, recorded := slices.BinarySearch(known, origin); !recorded {
				missing[origin] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(missing))
}

// proposeCopySources returns once this broker's metadata lists the sources.
func (s *Service) proposeCopySources(ctx context.Context, target *meta.Topic, missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, node.ProposalTimeout)
	defer cancel()
	result, err := s.Controller.Propose(ctx, meta.RecordCopySources{Topic: target.ID, Sources: missing})
	if err != nil {
		return fmt.Errorf("record the source of copies in the metadata: %w", err)
	}
	return s.AwaitIndex(ctx, result.(meta.Applied).Index)
}

// GuardsLetters reports whether the letters that clients write to a topic need authorization.
func (s *Service) GuardsLetters(topic *meta.Topic) bool {
	return s.recordsCopySources() && s.mayHoldLetters(topic.Name)
}

// mayHoldLetters includes a topic that has been deleted, or that may get the setting later.
func (s *Service) mayHoldLetters(name string) bool {
	topic, exists := s.Image().Topic(name)
	return exists && s.holdsLetters(topic) || strings.HasPrefix(name, "dlq.")
}

// holdsLetters includes a topic with copies whose setting was turned off.
func (s *Service) holdsLetters(topic *meta.Topic) bool {
	return topic.TakesDeadLetters() || len(s.Image().RecordedCopySources(topic.Name)) > 0
}

// A fetch returns dead letters only once this broker's metadata lists their sources. Frontends authorize again after
// the fetch, so the ACLs of those sources apply.

const (
	// CopyRecordingWait is how long a read waits for sources to be recorded. The recording continues without it.
	CopyRecordingWait = 500 * time.Millisecond
	// tracedBatchesMax bounds copyRecordings.traced. It exceeds the batches of letters in a fetch of the default size.
	tracedBatchesMax = 1 << 18
	// tracedLettersMax is the number of chained letters after which a recording takes no further batch.
	tracedLettersMax = 50_000
)

var errCopiesUnrecorded = fmt.Errorf("%w: the sources of the dead letters are not recorded yet", replication.ErrUnconfirmed)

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

func (s *Service) GuardsCopies(topic *node.Topic) bool {
	if !s.recordsCopySources() {
		return false
	}
	current, exists := s.Image().TopicByID(topic.ID) // the setting may have been turned on while the fetch waited
	return topic.TakesLetters() || exists && current != topic.Topic && current.TakesDeadLetters()
}

// AwaitCopySources returns nil once this broker's metadata lists the sources of the dead letters in batches of a
// partition, or a retriable error after a short wait. The caller then authorizes the reader. Broker's Fetch calls it itself.
func (s *Service) AwaitCopySources(ctx context.Context, topic *node.Topic, partition int32, batches [][]byte) error {
	if !s.GuardsCopies(topic) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, CopyRecordingWait)
	defer cancel()
	for id := (SharePartition{topic.ID, partition}); ; {
		found, chained := s.inspectLetters(topic, id, batches)
		if len(chained) == 0 && len(found.missing()) == 0 {
			return nil
		}
		if !node.Receive(ctx, s.copyRecordings.start(id, found, chained)) { // also after a failure, which paces the client's retries
			return errCopiesUnrecorded
		}
	}
}

// inspectLetters returns the sources that batches name, and the batches whose letters have yet to be traced.
func (s *Service) inspectLetters(topic *node.Topic, id SharePartition, batches [][]byte) (found *sourceSet, chained []letterBatch) {
	found = s.knownSources(topic.Topic)
	found.traces = true
	for i := range batches {
		// A client cannot read past a malformed batch either.
		_, _, _ = node.VisitAll(batches[i:i+1], 0, func(batch record.Batch) (bool, error) {
			key, before := letterBatch{id, batch.CRC(), batch.BaseOffset()}, len(found.earlier)
			if before < tracedLettersMax && !s.copyRecordings.isTraced(key) {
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
	s := found.service
	err := found.trace(s.Closing)
	if err == nil {
		err = s.proposeCopySources(s.Closing, found.topic, found.missing())
	}
	if err != nil && s.Closing.Err() == nil {
		s.LimitedLogger.Warn("dead letters are withheld until their sources are recorded", "topic", found.topic.Name, "partition", id.Partition, "error", err)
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

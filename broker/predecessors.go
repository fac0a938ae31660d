package broker

// A producer has several batches in flight. If one is rejected with a retriable error and the cause then ends, the log
// finds the next one out of order. librdkafka responds to that error by raising its epoch and resending every
// unacknowledged batch, which duplicates those whose acknowledgement was lost.
//
// The broker therefore notes where each retriably rejected batch ends, and gives an out-of-order batch that starts
// there ErrAwaitingPredecessor. This changes only the error, never what a log accepts. Rejections are noted before
// the launch or on the log's shard, so always before the log sees the next batch.

import (
	"errors"
	"slices"
	"sync"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/internal/base/limits"
	"ringlog/record"
)

const (
	// deferralsMax bounds how often one rejection defers the next batch, and how many batches it defers in turn. After
	// that the gap is reported, since the producer may have given up. Producers have up to five batches in flight.
	deferralsMax = 8
	// successorsMax bounds each generation of successors.
	successorsMax = 1 << 15
)

// retriableErrors are the errors after which a producer sends the same batch again.
var retriableErrors = []error{
	ErrNotLeader, ErrReplicaNotLeader, ErrTruncated, ErrLogClosed, ErrUnknownLog, ErrClosed,
	ErrUnknownTopic, ErrUnknownTopicID, ErrUnknownPartition,
	ErrNotEnoughReplicas, replica.ErrNotEnoughReplicas, ErrNotEnoughReplicasAfterAppend, ErrReplicationTimedOut,
	ErrLogOffline, ErrNoSpace, ErrStorage, ErrUnreadable, ErrCorruptLog, record.ErrCorrupt,
	ErrUnverified, ErrAwaitingPredecessor,
}

// successors holds the batches that follow a retriably rejected one, each with its remaining deferrals.
// Only rejected batches touch it.
type successors struct {
	mu            sync.Mutex
	recent, older map[batchStart]int
}

// rejected notes a batch's error and returns the error for its producer.
func (s *successors) rejected(batch batchSpan, part *ProducePart, err error) error {
	if !batch.sequenced {
		return err
	}
	if errors.Is(err, replica.ErrLateStart) {
		err = ErrAwaitingPredecessor
	}
	start, next := batch.bounds(part)
	retriable := slices.ContainsFunc(retriableErrors, func(target error) bool { return errors.Is(err, target) })
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case retriable:
		s.set(next, deferralsMax)
	case errors.Is(err, ErrOutOfOrderSequence):
		if s.deferrals(start) == 0 {
			start.topic = anyTopic
		}
		if left := s.deferrals(start) - 1; left >= 0 {
			s.set(start, left)
			s.set(next, max(left, s.deferrals(next)))
			return ErrAwaitingPredecessor
		}
	}
	return err
}

func (s *successors) deferrals(start batchStart) int {
	if count, ok := s.recent[start]; ok {
		return count
	}
	return s.older[start]
}

func (s *successors) set(start batchStart, deferrals int) {
	if s.recent == nil || len(s.recent) == successorsMax {
		limits.SuccessorBatches.CountIf(s.older != nil)
		s.recent, s.older = map[batchStart]int{}, s.recent
	}
	s.recent[start] = deferrals
}

// noteBatches notes the parts that are rejected already. It keeps the spans of the others, because a log can reject a
// batch after its bytes are released.
func (p *Produce) noteBatches() {
	for i := range p.Parts {
		if part := &p.Parts[i]; part.Err != nil {
			part.Err = p.broker.successors.rejected(uncheckedSpan(part.Records), part, part.Err)
		}
	}
	for i := range p.group.Appends {
		p.spans = append(p.spans, spanOf(p.group.Appends[i].Batch))
	}
}

var _ engine.RejectionHandler = produceOwner{}

// Rejected implements engine.RejectionHandler.
func (o produceOwner) Rejected(index int, err error) error {
	p := o.produce
	return p.broker.successors.rejected(p.spans[index], &p.Parts[p.partOf[index]], err)
}

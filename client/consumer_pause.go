package client

import (
	"maps"
	"slices"
)

// Pause stops Poll from returning records of assigned partitions, until Resume or until they are revoked. The consumer
// keeps them and their positions; keep polling to stay in a group. If a partition is not assigned, none is paused.
//
// A change discards what was prefetched from the partition's broker, so pause for back-pressure and not per record.
func (s *Consumer) Pause(partitions ...TopicPartition) error { return s.setPaused(partitions, true) }

// Resume continues paused partitions at their positions. If a partition is not assigned, none is resumed.
func (s *Consumer) Resume(partitions ...TopicPartition) error { return s.setPaused(partitions, false) }

// Paused returns the assigned partitions that are paused.
func (s *Consumer) Paused() (paused []TopicPartition) {
	s.state.lock()
	defer s.state.release()
	for _, c := range s.pausable() {
		if c.paused {
			paused = append(paused, c.TopicPartition)
		}
	}
	return paused
}

// pausable includes the partitions of a topic that the ACLs hide for now, since they keep their pause when it returns.
func (s *Consumer) pausable() []*cursor {
	return slices.AppendSeq(slices.Clip(s.cursors), maps.Values(s.hidden))
}

func (s *Consumer) setPaused(partitions []TopicPartition, paused bool) error {
	s.state.lock()
	defer s.state.release()
	assigned := make(map[TopicPartition]*cursor, len(s.cursors))
	for _, c := range s.pausable() {
		assigned[c.TopicPartition] = c
	}
	for _, p := range partitions {
		if assigned[p] == nil {
			return &PartitionError{p, ErrNotAssigned}
		}
	}
	for _, p := range partitions {
		if c := assigned[p]; c.paused != paused {
			c.paused, c.feed = paused, nil
			s.inbox.invalidate()
		}
	}
	return nil
}

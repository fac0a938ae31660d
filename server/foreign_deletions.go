package server

import (
	"context"
	"maps"
	"slices"

	"ringlog/meta"
)

// foreignDeletionsName is the file with the deletions that this node first saw when it rejoined from what may have been
// another history. Restored metadata can bring back a deleted topic and acknowledge writes to it, so these deletions
// remove no log and no salvage. Each is named by its meta.Tombstone.DeletionID.
const foreignDeletionsName = "foreign-deletions"

// distrustRemovals precedes the replacement of stored, which is nil if it is unreadable, by the quorum's metadata.
// discarded says that the operator has given up changes in stored.
func (s *Server) distrustRemovals(stored, quorum *meta.Image, discarded bool) error {
	var replicas []meta.LogID
	for _, t := range quorum.Tombstones() {
		if slices.Contains(t.Brokers, s.config.nodeID) {
			replicas = append(replicas, t.LogID)
		}
	}
	if err := addIDs(s.config.DataDir, doubtedName, replicas); err != nil {
		return err
	}
	return addIDs(s.config.DataDir, foreignDeletionsName, foreignDeletions(stored, quorum, discarded))
}

func foreignDeletions(stored, quorum *meta.Image, discarded bool) []meta.LogID {
	ids := recordedDeletions(quorum)
	if stored == nil {
		return slices.Collect(maps.Keys(ids))
	}
	for id := range recordedDeletions(stored) {
		delete(ids, id)
	}
	for topic := range stored.Topics() { // not every deletion is still recorded
		if _, exists := quorum.TopicByID(topic.ID); !exists && !discarded {
			ids[meta.LogID(topic.ID)] = true
		}
	}
	return slices.Collect(maps.Keys(ids))
}

// recordedDeletions returns the ids of the deletions that an image can still make a broker carry out.
func recordedDeletions(image *meta.Image) map[meta.LogID]bool {
	ids := map[meta.LogID]bool{}
	for _, topic := range image.DeletedTopics() {
		ids[meta.LogID(topic)] = true
	}
	for _, t := range image.Tombstones() {
		if !image.MayHaveTopicOf(t) {
			ids[t.DeletionID()] = true
		}
	}
	return ids
}

// noteMissedDeletions runs as soon as the metadata is current.
func (s *Server) noteMissedDeletions() error {
	if ids := missedDeletions(s.config.nodeID, s.stored, s.storedCommitted, s.controller.Image()); len(ids) > 0 {
		return addIDs(s.config.DataDir, foreignDeletionsName, ids)
	}
	return nil
}

// missedDeletions returns the deletions that wait for a node whose last registration is not the one that the quorum has.
// Its disk was restored or it has run under other metadata, which raft does not notice if it catches up by a snapshot.
func missedDeletions(node int32, stored, committed, current *meta.Image) (ids []meta.LogID) {
	now, registered := current.Broker(node)
	if stored == nil || !registered {
		return nil
	}
	for _, image := range []*meta.Image{stored, committed} {
		if before, known := image.Broker(node); !known || before.Epoch == now.Epoch {
			return nil
		}
	}
	known := recordedDeletions(stored)
	for _, t := range current.Tombstones() {
		if slices.Contains(t.Brokers, node) && !current.MayHaveTopicOf(t) && !known[t.DeletionID()] {
			ids = append(ids, t.DeletionID())
		}
	}
	return ids
}

// loadForeignDeletions runs when the metadata is current. The file then keeps only what a later startup may need.
func (s *Server) loadForeignDeletions(context.Context) (err error) {
	if s.foreignDeletions, err = readIDs(s.config.DataDir, foreignDeletionsName); err != nil || len(s.foreignDeletions) == 0 {
		return err
	}
	current := s.controller.Image()
	for topic := range current.Topics() {
		delete(s.foreignDeletions, meta.LogID(topic.ID))
	}
	needed := recordedDeletions(current)
	maps.DeleteFunc(needed, func(id meta.LogID, _ bool) bool { return !s.foreignDeletions[id] })
	if len(needed) < len(s.foreignDeletions) {
		if err := writeIDs(s.config.DataDir, foreignDeletionsName, slices.Collect(maps.Keys(needed))); err != nil {
			s.config.Logger.Warn("cannot update the deletions of another metadata history", "error", err)
		}
	}
	return nil
}

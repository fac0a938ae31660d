package server

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A deletion is foreign if this node first saw it when it came from what may have been another metadata history. Restored
// metadata can bring back a deleted topic and acknowledge writes to it, so these deletions remove no log and no salvage.
// Each is named by its meta.Tombstone.DeletionID.

// distrustRemovals precedes the replacement of stored, which is nil if it is unreadable, by the quorum's metadata.
// discarded says that the operator has given up changes in stored.
func (g *metadataGuard) distrustRemovals(stored, quorum *meta.Image, discarded bool) error {
	var replicas []meta.LogID
	for _, t := range quorum.Tombstones() {
		if slices.Contains(t.Brokers, g.config.nodeID) {
			replicas = append(replicas, t.LogID)
		}
	}
	return g.dir.Write(func(dir string) error {
		if err := nodedir.AddIDs(dir, nodedir.DoubtedLogs, replicas); err != nil {
			return err
		}
		return g.foreign.add(dir, quorum, foreignDeletions(stored, quorum, discarded))
	})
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

// loadForeignDeletions runs when the metadata is current and the disks are open.
func (g *metadataGuard) loadForeignDeletions(readHistories func(current *meta.Image) []meta.LogID) error {
	current := g.controller.Image()
	return g.foreign.load(g.config.DataDir, current, readHistories(current), g.config.Logger)
}

// foreignSet has the deletions in nodedir.ForeignDeletions, and those that are foreign to a disk.
type foreignSet struct {
	mu  sync.Mutex                          // orders the changes
	ids atomic.Pointer[map[meta.LogID]bool] // copied when changed, so that readers wait for no disk
	// index is that of the metadata with the latest additions. It may not be applied yet.
	index uint64
}

func (f *foreignSet) contains(id meta.LogID) bool {
	ids := f.ids.Load()
	return ids != nil && (*ids)[id]
}

// add durably records deletions of an image.
func (f *foreignSet) add(dir string, image *meta.Image, more []meta.LogID) error {
	if len(more) == 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	ids := map[meta.LogID]bool{}
	if known := f.ids.Load(); known != nil {
		maps.Copy(ids, *known)
	}
	for _, id := range more {
		ids[id] = true
	}
	f.ids.Store(&ids)
	f.index = image.Index
	return nodedir.AddIDs(dir, nodedir.ForeignDeletions, more)
}

// load reads the file, which then keeps only what a later startup may need. The disks keep their own record of onDisks.
func (f *foreignSet) load(dir string, current *meta.Image, onDisks []meta.LogID, logger *slog.Logger) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	ids, err := nodedir.ReadIDs(dir, nodedir.ForeignDeletions)
	if err != nil {
		return err
	}
	applied := current.Index >= f.index
	if len(ids) > 0 && applied {
		needed := recordedDeletions(current)
		maps.DeleteFunc(needed, func(id meta.LogID, _ bool) bool { return !ids[id] })
		if len(needed) < len(ids) {
			if err := nodedir.WriteIDs(dir, nodedir.ForeignDeletions, slices.Collect(maps.Keys(needed))); err != nil {
				logger.Warn("cannot update the deletions of another metadata history", "error", err)
			}
		}
	}
	for _, id := range onDisks {
		ids[id] = true
	}
	if applied { // a later deletion of these topics follows their records
		for topic := range current.Topics() {
			delete(ids, meta.LogID(topic.ID))
		}
	}
	f.ids.Store(&ids)
	return nil
}

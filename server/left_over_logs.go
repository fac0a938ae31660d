package server

import (
	"sync"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A left-over log is an unlisted log that this node's earlier metadata listed, so that it is known why it left: the quorum
// deleted its topic while the disk was a backup or the node was away, or the operator discarded that metadata or accepted
// its loss. Any other unlisted log may hold records that nobody has given up, and status reports it more urgently.

type leftOverLogs struct {
	writing sync.Mutex // held while the file is written
	ids     sync.Map   // of meta.LogID
}

func (l *leftOverLogs) has(id meta.LogID) bool {
	_, found := l.ids.Load(id)
	return found
}

// keepLeftOver implements broker.Options.KeepLeftOver.
func (g *metadataGuard) keepLeftOver(id meta.LogID) {
	g.leftOver.writing.Lock()
	defer g.leftOver.writing.Unlock()
	g.leftOver.ids.Store(id, true)
	var ids []meta.LogID
	for id := range g.leftOver.ids.Range {
		ids = append(ids, id.(meta.LogID))
	}
	g.saveLeftOver(ids)
}

func (g *metadataGuard) saveLeftOver(ids []meta.LogID) {
	if err := g.dir.WriteIDs(nodedir.LeftOverLogs, ids); err != nil {
		g.config.Logger.Warn("cannot record the left-over logs", "error", err)
	}
}

// add durably records logs. It may precede findLeftOverLogs.
func (l *leftOverLogs) add(dir string, logs []meta.LogID) error {
	if len(logs) == 0 {
		return nil
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	for _, id := range logs {
		l.ids.Store(id, true)
	}
	return nodedir.AddIDs(dir, nodedir.LeftOverLogs, logs)
}

// missedDeletions returns the node's logs whose topic a snapshot has deleted. A tombstone stays until its broker has seen
// it, so a log whose topic is gone without one is unexplained: one side was restored.
func missedDeletions(node int32, own, snapshot *meta.Image) (logs []meta.LogID, unexplained bool) {
	for topic, p := range own.Partitions() {
		log, hosted := p.Log(node)
		if _, exists := snapshot.TopicByID(topic.ID); exists || !hosted {
			continue
		}
		found := len(logs)
		for _, id := range []meta.LogID{log.ID, log.Previous} {
			if snapshot.Tombstoned(id) {
				logs = append(logs, id)
			}
		}
		unexplained = unexplained || len(logs) == found
	}
	return logs, unexplained
}

// findLeftOverLogs runs when the metadata is current and no log is open, so that onDisks has all logs.
func (g *metadataGuard) findLeftOverLogs(onDisks []engine.LogID) {
	g.leftOver.writing.Lock()
	defer g.leftOver.writing.Unlock()
	stored, _ := nodedir.ReadIDs(g.config.DataDir, nodedir.LeftOverLogs) // without it, the logs are reported more urgently
	g.leftOver.ids.Clear()
	for id := range stored {
		g.leftOver.ids.Store(id, true)
	}
	if g.found.stored == nil || g.found.unverified {
		return
	}
	current := g.controller.Image()
	before, now, added := explainedLogs(g.config.nodeID, g.found.stored, current, g.foreign.contains), current.ListedLogs(), false
	var ids []meta.LogID
	for _, found := range onDisks {
		id := meta.LogID(found)
		stays := g.leftOver.has(id) && (!now[id] || current.Tombstoned(id))
		if stays || before[id] && !now[id] {
			_, known := g.leftOver.ids.Swap(id, true)
			added = added || !known
			ids = append(ids, id)
		}
	}
	if added {
		g.saveLeftOver(ids)
	}
}

// explainedLogs returns the logs that are left over if current does not list them. That excludes the replicas of topics
// that still exist, even if they were moved or replaced: the other replicas may have been restored too.
// It also excludes those of foreign deletions.
func explainedLogs(node int32, stored, current *meta.Image, foreign func(meta.LogID) bool) map[meta.LogID]bool {
	logs := stored.ListedLogs()
	for topic, p := range stored.Partitions() {
		_, exists := current.TopicByID(topic.ID)
		if log, hosted := p.Log(node); hosted && (exists || foreign(meta.LogID(topic.ID))) {
			delete(logs, log.ID)
			delete(logs, log.Previous)
		}
	}
	for _, t := range stored.Tombstones() {
		name, _ := t.Partition()
		_, exists := current.TopicByID(t.Origin.Topic)
		if _, named := current.Topic(name); exists || foreign(t.DeletionID()) || foreign(t.LogID) || named && t.Origin == (meta.LogOrigin{}) {
			delete(logs, t.LogID)
		}
	}
	return logs
}

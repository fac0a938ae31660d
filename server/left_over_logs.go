package server

import (
	"context"
	"slices"
	"strings"
	"sync"

	"ringlog/internal/admin/health"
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
func (s *Server) keepLeftOver(id meta.LogID) {
	s.leftOver.writing.Lock()
	defer s.leftOver.writing.Unlock()
	s.leftOver.ids.Store(id, true)
	var ids []meta.LogID
	for id := range s.leftOver.ids.Range {
		ids = append(ids, id.(meta.LogID))
	}
	s.saveLeftOver(ids)
}

func (s *Server) saveLeftOver(ids []meta.LogID) {
	if err := s.lock.WriteIDs(nodedir.LeftOverLogs, ids); err != nil {
		s.config.Logger.Warn("cannot record the left-over logs", "error", err)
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

// findLeftOverLogs runs when the metadata is current and no log is open.
func (s *Server) findLeftOverLogs(context.Context) error {
	s.leftOver.writing.Lock()
	defer s.leftOver.writing.Unlock()
	stored, _ := nodedir.ReadIDs(s.config.DataDir, nodedir.LeftOverLogs) // without it, the logs are reported more urgently
	s.leftOver.ids.Clear()
	for id := range stored {
		s.leftOver.ids.Store(id, true)
	}
	if s.stored == nil || s.unverified {
		return nil
	}
	current := s.controller.Image()
	before, now, added := explainedLogs(s.config.nodeID, s.stored, current, s.foreign.contains), current.ListedLogs(), false
	var ids []meta.LogID
	for _, found := range s.engine.Unknown() {
		id := meta.LogID(found)
		stays := s.leftOver.has(id) && (!now[id] || current.Tombstoned(id))
		if stays || before[id] && !now[id] {
			_, known := s.leftOver.ids.Swap(id, true)
			added = added || !known
			ids = append(ids, id)
		}
	}
	if added {
		s.saveLeftOver(ids)
	}
	return nil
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

// countUnlistedLogs returns how many unlisted logs are unexplained, and how many are left over.
func (s *Server) countUnlistedLogs() (unexplained, leftOver int) {
	for _, id := range s.broker.UnlistedLogs() {
		if s.leftOver.has(id) {
			leftOver++
		} else {
			unexplained++
		}
	}
	return unexplained, leftOver
}

// unlistedMoves describes the directories of interrupted moves whose log no metadata lists. They may be its only copy.
func (s *Server) unlistedMoves(image *meta.Image) (all []health.Withheld) {
	moves := s.engine.InterruptedMoves()
	if len(moves) == 0 {
		return nil
	}
	listed := image.ListedLogs()
	for id, path := range moves {
		if !listed[meta.LogID(id)] {
			all = append(all, health.Withheld{Path: path, Logs: 1, RenameTo: meta.LogID(id).String()})
		}
	}
	slices.SortFunc(all, func(a, b health.Withheld) int { return strings.Compare(a.Path, b.Path) })
	return all
}

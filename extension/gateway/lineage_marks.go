package gateway

// Many readers pass on only the offset of a page, and not its lineage. A session therefore marks the last offset that
// it has returned for each partition, and supplies the lineage when a request without one comes back with that offset.
// The mark goes once it has caused an error, since the caller may insist on the offset.
//
// Committed returns offsets without a lineage too, so it marks them with the epoch that was stored. These marks are kept
// for each group, so that a request for one group's offsets takes no protection away from another reader.
//
// A read names no group, so its error does not say which group has been told. A mark that several readers may have met
// therefore stays until its group commits. That group may never commit, so three rules keep other readers moving:
//
//   - A reader whose page has ended at the offset gets past it once there have been as many errors as groups.
//   - A reader that insists on the offset gets past it after reportsMax errors.
//   - A group whose commit of the offset was rejected can commit it once a page of the new records has ended there.

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"ringlog/extension"
)

// marksMax bounds the partitions that have a mark.
const marksMax = 1 << 14

// committedMarksMax bounds the groups that have a mark in one partition.
const committedMarksMax = 16

// reportsMax bounds the errors that a committed mark causes. It leaves two for each group.
const reportsMax = 2 * committedMarksMax

type markKey struct {
	topic     string
	partition int32
}

type mark struct {
	offset  int64
	lineage extension.Lineage
	setBy   *session
}

// committedMark is an offset that Committed has returned.
type committedMark struct {
	mark
	group uint64
	// reports counts the reads that have failed at the mark, and holders is the most groups that had it at such a read.
	reports, holders int
	// rejected is set once a commit of the offset has told the group itself that the records were replaced.
	rejected bool
}

// at reports whether a cursor has the offset and the lineage of the mark.
func (m mark) at(c extension.Cursor) bool { return m.offset == c.Offset && m.lineage == c.Lineage }

// marks is safe for concurrent use. The zero value is empty.
type marks struct {
	mu   sync.Mutex
	last map[markKey]mark
	// committed has the marks of each partition, oldest first.
	committed map[markKey][]committedMark
	// histories is explained in read_history.go.
	histories map[markKey]history
}

// marks are shared in process, where a loop may get a new session for each call.
func (s *session) marks() *marks {
	if s.conn == nil {
		return &s.g.localMarks
	}
	return &s.clientMarks
}

// mark notes where a reader of the session will continue.
func (s *session) mark(c extension.Cursor) {
	m, key := s.marks(), markKey{c.Topic, c.Partition}
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.Offset <= 0 { // nothing can be skipped from there
		delete(m.last, key)
		return
	}
	if m.last == nil {
		m.last = map[markKey]mark{}
	}
	makeRoom(m.last, key)
	m.last[key] = mark{c.Offset, c.Lineage, s}
	m.dropCommittedLocked(key, func(old committedMark) bool { return old.rejected && old.offset == c.Offset && !old.at(c) })
}

// markCommitted replaces the marks of a group in a topic.
func (s *session) markCommitted(groupID, topic string, cursors []extension.Cursor) {
	m, group := s.marks(), groupKey(groupID)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.committed == nil {
		m.committed = map[markKey][]committedMark{}
	}
	for _, c := range cursors {
		key := markKey{topic, c.Partition}
		m.dropCommittedLocked(key, func(old committedMark) bool { return old.group == group })
		if c.Lineage.Epoch == 0 {
			continue
		}
		makeRoom(m.committed, key)
		others := m.committed[key]
		if len(others) == committedMarksMax {
			others = slices.Delete(others, 0, 1)
		}
		m.committed[key] = append(others, committedMark{mark: mark{c.Offset, c.Lineage, s}, group: group})
	}
}

func (m *marks) dropCommittedLocked(key markKey, drop func(committedMark) bool) {
	if kept := slices.DeleteFunc(m.committed[key], drop); len(kept) > 0 {
		m.committed[key] = kept
	} else {
		delete(m.committed, key)
	}
}

// precedes reports whether a mark is a better guess for a bare offset than the lineage that has been found so far. The
// lower epoch wins, because a needless error only repeats records, whereas a missing one loses them.
func (c committedMark) precedes(offset int64, found extension.Lineage) bool {
	if c.offset != offset {
		return false
	}
	return found == extension.Lineage{} || found.TopicID == c.lineage.TopicID && (found.Epoch == 0 || c.lineage.Epoch < found.Epoch)
}

// makeRoom ensures that setting key leaves at most marksMax entries.
func makeRoom[V any](entries map[markKey]V, key markKey) {
	if _, exists := entries[key]; !exists && len(entries) >= marksMax {
		for other := range entries { // a random one, so that a reader of more partitions in turn keeps most marks
			delete(entries, other)
			break
		}
	}
}

// withLineage returns a copy of cursors in which those at a mark have a lineage.
func (s *session) withLineage(cursors ...extension.Cursor) []extension.Cursor {
	m := s.marks()
	m.mu.Lock()
	defer m.mu.Unlock()
	cursors = slices.Clone(cursors)
	for i, c := range cursors {
		if c.Lineage != (extension.Lineage{}) {
			continue
		}
		key := markKey{c.Topic, c.Partition}
		last, exists := m.last[key]
		continues := exists && last.offset == c.Offset
		if continues {
			cursors[i].Lineage = last.lineage
		}
		for _, committed := range m.committed[key] {
			yields := continues && committed.reports > 0 && committed.reports >= committed.holders
			if !yields && committed.precedes(c.Offset, cursors[i].Lineage) {
				cursors[i].Lineage = committed.lineage
			}
		}
	}
	return cursors
}

// unmarkReported returns the result of an operation at cursors. If that says that records were replaced, it first drops
// the mark that the caller has thereby been told about.
func (s *session) unmarkReported(err error, cursors ...extension.Cursor) error {
	failure, ok := errors.AsType[*extension.Error](err)
	if !ok || failure.Resume == nil {
		return err
	}
	m, key := s.marks(), markKey{failure.Resume.Topic, failure.Resume.Partition}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range cursors {
		if key != (markKey{c.Topic, c.Partition}) {
			continue
		}
		if m.last[key].at(c) {
			delete(m.last, key)
		}
		m.reportCommittedLocked(key, c)
	}
	for _, read := range m.histories[key] {
		if slices.ContainsFunc(cursors, func(c extension.Cursor) bool { return c.Partition == key.partition && c.Lineage == read.lineage }) {
			read.reported = true
		}
	}
	return err
}

// reportCommittedLocked notes that a read at c has failed. It drops a mark if only its group can have been the reader.
func (m *marks) reportCommittedLocked(key markKey, c extension.Cursor) {
	var met []*committedMark
	for i := range m.committed[key] {
		if committed := &m.committed[key][i]; committed.at(c) {
			met = append(met, committed)
		}
	}
	for _, committed := range met {
		committed.reports++
		committed.holders = max(committed.holders, len(met))
	}
	soleReader := len(met) == 1 && m.last[key].offset != c.Offset
	m.dropCommittedLocked(key, func(old committedMark) bool { return old.at(c) && (soleReader || old.reports >= reportsMax) })
}

// unmarkTopic drops the session's marks in a topic that it has deleted, since it knows that the offsets start over.
// It keeps the history that other readers share, since they may not know.
func (s *session) unmarkTopic(topic string) {
	m := s.marks()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.last, func(key markKey, last mark) bool { return key.topic == topic && last.setBy == s })
	for key := range m.committed {
		if key.topic == topic {
			m.dropCommittedLocked(key, func(old committedMark) bool { return old.setBy == s })
		}
	}
	for key, spans := range m.histories {
		if key.topic == topic {
			m.histories[key] = slices.DeleteFunc(spans, func(read *span) bool { return read.soleReader == s })
		}
	}
}

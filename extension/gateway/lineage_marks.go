package gateway

// Many readers pass on only the offset of a page, and not its lineage. A session therefore marks the last offset that
// it has returned for each partition, and supplies the lineage when a request without one comes back with that offset.
// The mark goes once it has caused an error, since the caller may insist on the offset.

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"ringlog/extension"
)

// marksMax bounds the partitions that have a mark.
const marksMax = 1 << 14

type markKey struct {
	topic     string
	partition int32
}

type mark struct {
	offset  int64
	lineage extension.Lineage
	setBy   *session
}

// marks is safe for concurrent use. The zero value is empty.
type marks struct {
	mu   sync.Mutex
	last map[markKey]mark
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
		if last, exists := m.last[markKey{c.Topic, c.Partition}]; exists && last.offset == c.Offset && c.Lineage == (extension.Lineage{}) {
			cursors[i].Lineage = last.lineage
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
		if last := m.last[key]; key == (markKey{c.Topic, c.Partition}) && last.offset == c.Offset && last.lineage == c.Lineage {
			delete(m.last, key)
		}
	}
	for _, read := range m.histories[key] {
		if slices.ContainsFunc(cursors, func(c extension.Cursor) bool { return c.Partition == key.partition && c.Lineage == read.lineage }) {
			read.reported = true
		}
	}
	return err
}

// unmarkTopic drops the session's marks in a topic that it has deleted, since it knows that the offsets start over.
// It keeps the history that other readers share, since they may not know.
func (s *session) unmarkTopic(topic string) {
	m := s.marks()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.last, func(key markKey, last mark) bool { return key.topic == topic && last.setBy == s })
	for key, spans := range m.histories {
		if key.topic == topic {
			m.histories[key] = slices.DeleteFunc(spans, func(read *span) bool { return read.soleReader == s })
		}
	}
}

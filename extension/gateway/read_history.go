package gateway

// Commit and Trim take an offset without a lineage, and may get it long after the read. A session therefore keeps the
// spans of offsets that it has returned for each partition, one for each lineage, and supplies the lineage of the
// oldest span that an offset may come from.
//
// Once a reader has moved on to the records that replaced a span, an offset can belong to either. Rejecting a new offset
// only repeats records, whereas accepting an old one loses them, so the old span wins until span.yields says otherwise.
// Time does not decide that, and neither does the progress of another group.

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"ringlog/broker"
	"ringlog/extension"
)

const (
	spansMax = 16 // of a partition
	// These bound the groups of a span, for a connection and in process. A span yields to no further group.
	clientGroupsMax, localGroupsMax = 16, 4096
	// trimGroup stands for Trim where a group is expected. It is not a valid group id.
	trimGroup = ""
	// movedOn is the progress of a group that has had an offset of the replacing records accepted.
	movedOn = math.MaxInt64
)

var groupSeed = maphash.MakeSeed()

// span is the offsets from first to last, which a session has returned with one lineage.
type span struct {
	lineage     extension.Lineage
	first, last int64
	// recordsEnd follows the last record. Transaction markers can put last after it.
	recordsEnd int64
	// inProcess spans are shared by callers that know nothing of each other.
	inProcess bool
	// soleReader is nil if a subscription has read the span, or if several callers in process may have. What one caller
	// does or is told then says nothing about the others.
	soleReader *session
	// reported is set once a caller has been told that the records were replaced.
	reported bool
	// progress is the offset below which a group has finished with the span, by the hash of the group.
	progress map[uint64]int64
}

func groupKey(group string) uint64 { return maphash.String(groupSeed, group) }

// yields reports whether an offset belongs to the records that replaced the span. readAgain says that the session has
// returned it from those too.
func (s *span) yields(group uint64, offset int64, readAgain bool) bool {
	progress := s.progress[group]
	readerKnows := s.reported && s.soleReader != nil && !s.inProcess
	return progress == movedOn || readAgain && (offset < progress || readerKnows)
}

func (s *span) setProgress(group uint64, offset int64) {
	groupsMax := clientGroupsMax
	if s.inProcess {
		groupsMax = localGroupsMax
	}
	if _, exists := s.progress[group]; !exists && len(s.progress) >= groupsMax {
		return
	}
	if s.progress == nil {
		s.progress = map[uint64]int64{}
	}
	s.progress[group] = offset
}

// history is the spans of a partition, oldest first.
type history []*span

// with returns the history after a page was read.
func (h history) with(page extension.Page, by *session, followed bool) history {
	first, recordsEnd := page.Next, int64(0)
	if n := len(page.Records); n > 0 {
		first, recordsEnd = page.Records[0].Offset+1, page.Records[n-1].Offset+1
	}
	i := slices.IndexFunc(h, func(s *span) bool { return s.lineage == page.Lineage })
	if i < 0 {
		added := &span{lineage: page.Lineage, first: first, inProcess: by.conn == nil, soleReader: by, progress: h.progressIn(page.Lineage.TopicID)}
		if len(h) == spansMax {
			h = slices.Delete(h, 0, 1)
		}
		i = len(h)
		h = append(h, added)
	}
	s := h[i]
	readTwice := recordsEnd > 0 && first <= s.recordsEnd
	if followed || s.soleReader != by || s.inProcess && readTwice {
		s.soleReader = nil
	}
	s.first, s.last, s.recordsEnd = min(s.first, first), max(s.last, page.Next), max(s.recordsEnd, recordsEnd)
	return h
}

// progressIn returns a copy of the progress in the newest span of a topic, since an election does not end it.
func (h history) progressIn(topicID string) map[uint64]int64 {
	for _, s := range slices.Backward(h) {
		if s.lineage.TopicID == topicID {
			progress := maps.Clone(s.progress)
			maps.DeleteFunc(progress, func(_ uint64, offset int64) bool { return offset == movedOn })
			return progress
		}
	}
	return nil
}

// readAgain reports whether the session has returned an offset from records that may have replaced those of span i.
// topicID is that of the topic which has the name now.
func (h history) readAgain(i int, topicID string, offset int64) bool {
	if h[i].lineage.TopicID == topicID {
		h = h[i+1:]
	}
	return slices.ContainsFunc(h, func(s *span) bool { return s.lineage.TopicID == topicID && s.first <= offset && offset <= s.last })
}

// source returns the span that an offset comes from, or nil.
func (h history) source(topicID string, group uint64, offset int64) (source *span) {
	if offset <= 0 { // nothing is skipped or deleted, or the leader chooses the offset
		return nil
	}
	for i, s := range h {
		// A truncation leaves the earlier offsets valid, and a new topic does not.
		recreated := s.lineage.TopicID != topicID
		if offset > s.last || offset < s.first && !recreated || s.yields(group, offset, h.readAgain(i, topicID, offset)) {
			continue
		}
		if recreated { // a slow read may have added it after a span of the new topic
			return s
		}
		source = cmp.Or(source, s)
	}
	return source
}

// accept notes that a claim of a group was applied to the topic with that id.
func (h history) accept(topicID string, group uint64, c claim) {
	if c.Offset <= 0 { // it fits any topic, so older offsets may still follow
		return
	}
	source := slices.Index(h, c.source)
	for i, s := range h {
		switch {
		case s.lineage.TopicID != topicID, s.yields(group, c.Offset, h.readAgain(i, topicID, c.Offset)):
			s.setProgress(group, movedOn)
		case source >= 0 && i >= source: // the group may have gone back
			s.setProgress(group, c.Offset)
		default:
			s.setProgress(group, max(s.progress[group], c.Offset))
		}
	}
}

// reject notes that the records before a claim of a group were replaced. It leaves the progress at or below the
// offset, so that a repetition is rejected too. REQUIRES: c has a source.
func (h history) reject(group uint64, c claim) {
	c.source.reported = true
	var finished int64
	if c.Offset >= c.source.recordsEnd {
		finished = c.source.recordsEnd
	}
	for _, s := range h {
		if s.lineage.TopicID == c.Lineage.TopicID {
			s.setProgress(group, min(max(s.progress[group], finished), c.Offset))
		}
	}
}

// noteRead adds a page to the session's history before the caller gets it.
func (s *session) noteRead(page extension.Page, followed bool) {
	if page.Next <= 0 {
		return
	}
	m, key := s.marks(), markKey{page.Topic, page.Partition}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.histories == nil {
		m.histories = map[markKey]history{}
	}
	makeRoom(m.histories, key)
	m.histories[key] = m.histories[key].with(page, s, followed)
}

// noteStart follows a request for the committed offsets of a group. If the session hears of the group for the first
// time, its reader begins in this topic, and has no offsets of earlier ones.
func (s *session) noteStart(topic *broker.Topic, groupID string) {
	m, id, group := s.marks(), topic.ID.String(), groupKey(groupID)
	m.mu.Lock()
	defer m.mu.Unlock()
	for partition := range int32(len(topic.Partitions)) {
		for _, read := range m.histories[markKey{topic.Name, partition}] {
			if _, known := read.progress[group]; known {
				continue
			}
			if read.lineage.TopicID == id {
				read.setProgress(group, 0)
			} else {
				read.setProgress(group, read.last+1)
			}
		}
	}
}

// claim is an offset to commit or trim to, with the lineage that the caller, the history or a mark has supplied.
type claim struct {
	extension.Cursor
	source *span // nil unless the lineage is from the history
}

func (s *session) claims(topicID, group string, cursors []extension.Cursor) []claim {
	m := s.marks()
	m.mu.Lock()
	defer m.mu.Unlock()
	claims := make([]claim, len(cursors))
	for i, c := range cursors {
		claims[i].Cursor = c
		if c.Lineage != (extension.Lineage{}) {
			continue
		}
		key := markKey{c.Topic, c.Partition}
		if source := m.histories[key].source(topicID, groupKey(group), c.Offset); source != nil {
			claims[i].Lineage, claims[i].source = source.lineage, source
		}
		// A group that repeats its committed offset must not give it the epoch of the records that replaced its own.
		for _, committed := range m.committed[key] {
			if committed.group == groupKey(group) && committed.lineage.TopicID == topicID && committed.precedes(c.Offset, claims[i].Lineage) {
				claims[i].Lineage, claims[i].source = committed.lineage, nil
			}
		}
	}
	return claims
}

// noteAccepted follows a commit or a trim that has succeeded.
func (s *session) noteAccepted(topicID, group string, claims []claim) {
	m := s.marks()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range claims {
		key := markKey{c.Topic, c.Partition}
		m.histories[key].accept(topicID, groupKey(group), c)
		m.dropCommittedLocked(key, func(old committedMark) bool {
			return old.group == groupKey(group) && (old.offset != c.Offset || old.lineage.Epoch != c.Lineage.Epoch)
		})
	}
}

// noteRejected follows the finding that the records before a claim were replaced.
func (s *session) noteRejected(group string, c claim) {
	m, key := s.marks(), markKey{c.Topic, c.Partition}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, committed := range m.committed[key] {
		if committed.group == groupKey(group) && committed.offset == c.Offset {
			m.committed[key][i].rejected = true
		}
	}
	if c.source != nil {
		m.histories[key].reject(groupKey(group), c)
	}
}

package gateway

// Commit and Trim take an offset without a lineage, and may get it long after the read. A session therefore keeps the
// spans of offsets that it has returned for each partition, one for each lineage, and supplies the lineage of the
// oldest span that an offset may come from.
//
// Once a reader has moved on to the records that replaced a span, an offset can belong to either. Rejecting a new offset
// only repeats records, whereas accepting an old one loses them, so the old span wins until span.yields says otherwise.

import (
	"hash/maphash"
	"slices"
	"time"

	"ringlog/extension"
)

const (
	spansMax      = 16 // of a partition
	spanGroupsMax = 16
	// rejectionPeriod is how long a span goes on rejecting offsets after its first rejection.
	rejectionPeriod = 5 * time.Minute
	// trimGroup stands for Trim where a group is expected. It is not a valid group id.
	trimGroup = ""
)

var groupSeed = maphash.MakeSeed()

// span is the offsets from first to last, which a session has returned with one lineage.
type span struct {
	lineage     extension.Lineage
	first, last int64
	// recordsEnd follows the last record. Transaction markers can put last after it.
	recordsEnd int64
	readBy     *session
	// followed is set if a subscription has read the span. It can move on to a new topic without telling its caller.
	followed bool
	// reported is set once a caller has been told that the records were replaced.
	reported   bool
	rejectedAt time.Time
	// progress is the highest offset that was accepted or rejected, by the hash of the group.
	progress map[uint64]int64
}

// yields reports whether an offset that a later span covers too belongs to that one.
func (s *span) yields(group string, offset int64) bool {
	if s.reported && !s.followed {
		return true
	}
	finished := s.progress[maphash.String(groupSeed, group)] >= s.recordsEnd
	mayBeRepeated := offset >= s.recordsEnd && !s.reported
	return finished && !mayBeRepeated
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
		if len(h) == spansMax {
			h = slices.Delete(h, 0, 1)
		}
		i = len(h)
		h = append(h, &span{lineage: page.Lineage, first: first})
	}
	s := h[i]
	s.first, s.last, s.recordsEnd = min(s.first, first), max(s.last, page.Next), max(s.recordsEnd, recordsEnd)
	s.readBy, s.followed = by, s.followed || followed
	return h
}

// source returns the span that an offset comes from, or nil. topicID is that of the topic which has the name now.
func (h history) source(topicID, group string, offset int64, now time.Time) *span {
	if offset <= 0 { // nothing is skipped or deleted, or the leader chooses the offset
		return nil
	}
	for i, s := range h {
		expired := !s.rejectedAt.IsZero() && now.Sub(s.rejectedAt) >= rejectionPeriod
		// A truncation leaves the earlier offsets valid, and a new topic does not.
		if expired || offset > s.last || offset < s.first && s.lineage.TopicID == topicID {
			continue
		}
		readAgain := slices.ContainsFunc(h[i+1:], func(later *span) bool { return offset <= later.last })
		if !readAgain || !s.yields(group, offset) {
			return s
		}
	}
	return nil
}

// advance notes that an offset of a group was accepted, or rejected because its records were replaced.
func (h history) advance(group string, offset int64) {
	key := maphash.String(groupSeed, group)
	for _, s := range h {
		if s.progress == nil {
			s.progress = map[uint64]int64{}
		}
		if known, exists := s.progress[key]; exists || len(s.progress) < spanGroupsMax {
			s.progress[key] = max(known, min(offset, s.last))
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

// claim is an offset to commit or trim to, with the lineage that the caller or the history has supplied.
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
		if source := m.histories[markKey{c.Topic, c.Partition}].source(topicID, group, c.Offset, time.Now()); source != nil {
			claims[i].Lineage, claims[i].source = source.lineage, source
		}
	}
	return claims
}

// noteAccepted follows a commit or a trim that has succeeded.
func (s *session) noteAccepted(group string, claims ...claim) {
	m := s.marks()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range claims {
		m.histories[markKey{c.Topic, c.Partition}].advance(group, c.Offset)
	}
}

// noteRejected follows the finding that the records before a claim were replaced.
func (s *session) noteRejected(group string, c claim) {
	if c.source == nil {
		return
	}
	m := s.marks()
	m.mu.Lock()
	defer m.mu.Unlock()
	history{c.source}.advance(group, c.Offset)
	c.source.reported = true
	if c.source.rejectedAt.IsZero() {
		c.source.rejectedAt = time.Now()
	}
}

package engine

import "ringlog/internal/base/stages"

// timedAppends lists a log's appends of timed groups that are not stored yet, in offset order.
type timedAppends struct{ head, tail *Append }

// add takes an append that ends at offset end.
func (t *timedAppends) add(a *Append, end int64) {
	a.timedEnd = end
	if t.tail == nil {
		t.head = a
	} else {
		t.tail.nextTimed = a
	}
	t.tail = a
}

// stop sets a.StoredAt, unless it is set, and takes a off the list.
func (t *timedAppends) stop(a *Append) {
	if a.StoredAt == 0 {
		a.StoredAt = stages.Now()
	}
	if a.timedEnd == 0 {
		return
	}
	var before *Append
	link := &t.head
	for ; *link != a; link = &before.nextTimed {
		before = *link
	}
	if *link = a.nextTimed; t.tail == a {
		t.tail = before
	}
	a.timedEnd, a.nextTimed = 0, nil
}

// noteStoredAppends stops the timed appends that now wait only for followers.
func (l *Log) noteStoredAppends() {
	stored := l.durable
	if l.config.relaxed() {
		stored = l.written
	}
	for l.timed.head != nil && l.timed.head.timedEnd <= stored {
		l.timed.stop(l.timed.head)
	}
}

// Package logqueue keeps a slow log destination from blocking those who log, such as shards and event loops.
//
// Lines wait in memory, and one goroutine writes them in order. When too many wait, the oldest are dropped and
// counted. Errors have their own budget, so that a flood of other lines does not displace them.
package logqueue

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// ExitWait is how long an exit waits for queued lines.
	ExitWait = time.Second
	// noticeInterval limits the lines about drops while the output keeps falling behind.
	noticeInterval = time.Second
)

// class decides which lines a line can displace: only older ones of its own class.
type class int

const (
	classOrdinary class = iota
	classError
	classKept // never dropped
	classCount
)

var bytesMax = [classKept]int{classOrdinary: 4 << 20, classError: 1 << 20}

type line struct {
	number uint64 // from 1, in the order of arrival
	text   []byte
}

// backlog is the waiting lines of one class, oldest first.
type backlog struct {
	lines []line
	bytes int
}

func (b *backlog) pop() line {
	first := b.lines[0]
	b.lines[0], b.lines = line{}, b.lines[1:]
	b.bytes -= len(first.text)
	return first
}

// Queue is safe for concurrent use. A nil Queue stands for a synchronous logger: nothing waits in it.
type Queue struct {
	output io.Writer
	format func(io.Writer) slog.Handler

	mu       sync.Mutex
	arrived  sync.Cond
	progress chan struct{} // closed after the next write; nil unless Flush waits
	waiting  [classCount]backlog
	newest   uint64 // number of the last line that arrived
	finished uint64 // lines up to this one are written or dropped
	overdue  uint64 // last line that a Flush gave up on
	dropped  int64
	closed   bool
}

// New starts a queue that writes to output. format returns a handler that writes each record with one call.
func New(output io.Writer, format func(io.Writer) slog.Handler) *Queue {
	q := &Queue{output: output, format: format}
	q.arrived.L = &q.mu
	open.Store(q, nil)
	go q.run()
	return q
}

func (q *Queue) add(c class, text []byte) {
	text = bytes.Clone(text)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		q.dropped++
		return
	}
	b := &q.waiting[c]
	for c != classKept && len(b.lines) > 0 && b.bytes+len(text) > bytesMax[c] {
		b.pop()
		q.dropped++
	}
	q.newest++
	b.lines, b.bytes = append(b.lines, line{q.newest, text}), b.bytes+len(text)
	q.arrived.Signal()
}

// take waits for the oldest line. It returns false when the queue is closed and empty.
func (q *Queue) take() (line, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		var oldest *backlog
		for i := range q.waiting {
			if b := &q.waiting[i]; len(b.lines) > 0 && (oldest == nil || b.lines[0].number < oldest.lines[0].number) {
				oldest = b
			}
		}
		if oldest != nil {
			return oldest.pop(), true
		}
		if q.closed {
			return line{}, false
		}
		q.arrived.Wait()
	}
}

func (q *Queue) run() {
	log := slog.New(q.format(q.output))
	var reported int64
	var reportedAt time.Time
	for l, ok := q.take(); ok; l, ok = q.take() {
		_, err := q.output.Write(l.text)
		q.mu.Lock()
		if err != nil {
			q.dropped++
		}
		dropped, caughtUp := q.dropped, l.number == q.newest
		q.mu.Unlock()
		if err == nil && dropped > reported && (caughtUp || time.Since(reportedAt) >= noticeInterval) {
			log.Warn("log lines dropped because the output was blocked or failed", "withheld", dropped-reported)
			reported, reportedAt = dropped, time.Now()
		}
		q.finish(l.number)
	}
}

func (q *Queue) finish(number uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.finished = number
	if q.progress != nil {
		close(q.progress)
		q.progress = nil
	}
}

// Flush waits until the output has taken or failed the lines queued so far. It returns false after limit.
func (q *Queue) Flush(limit time.Duration) bool {
	if q == nil {
		return true
	}
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	q.mu.Lock()
	defer q.mu.Unlock()
	for last := q.newest; q.finished < last; {
		if q.progress == nil {
			q.progress = make(chan struct{})
		}
		progress := q.progress
		q.mu.Unlock()
		select {
		case <-progress:
			q.mu.Lock()
		case <-timeout.C:
			q.mu.Lock()
			q.overdue = max(q.overdue, last)
			return q.finished >= last
		}
	}
	return true
}

// Stalled reports whether a Flush has timed out on lines that still wait.
func (q *Queue) Stalled() bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.finished < q.overdue
}

// Dropped returns the number of lines that were displaced or could not be written.
func (q *Queue) Dropped() int64 {
	if q == nil {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// Close drops later lines and waits up to ExitWait for the queued ones. It leaves the output open.
func (q *Queue) Close() {
	if q == nil {
		return
	}
	q.mu.Lock()
	q.closed = true
	q.arrived.Signal()
	q.mu.Unlock()
	q.Flush(ExitWait)
	open.Delete(q)
}

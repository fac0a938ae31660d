package store

// The program's slog handler may block, panic or call the store, so neither the engine's thread nor the holder of a lock
// may call any of its methods. They queue their records, and a goroutine that runs only while some wait hands them over
// in order. (Package logqueue cannot do that: it formats a record on the thread that logs it.)

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"ringlog/internal/base/logqueue"
)

// messagesMax bounds the records that wait. Routine ones get half, so that they leave room for warnings.
const messagesMax = 8192

// messageQueue has the records on their way to the program's handler.
type messageQueue struct {
	target slog.Handler
	level  slog.Level // records below it are not queued

	mutex   sync.Mutex
	waiting []message
	dropped int           // since the last notice
	drained chan struct{} // closed when the goroutine ends; nil while none runs
}

type message struct {
	from   *messageHandler
	record slog.Record
}

// newMessageQueue takes Options.Logger.
func newMessageQueue(logger *slog.Logger) *messageQueue {
	if logger == nil {
		return &messageQueue{target: slog.Default().Handler(), level: slog.LevelWarn}
	}
	return &messageQueue{target: logger.Handler(), level: slog.LevelDebug}
}

// logger returns a logger that never blocks.
func (q *messageQueue) logger() *slog.Logger { return slog.New(&messageHandler{queue: q}) }

func (q *messageQueue) add(m message) {
	limit := messagesMax
	if m.record.Level < slog.LevelWarn {
		limit /= 2
	}
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if len(q.waiting) >= limit {
		q.dropped++
		return
	}
	q.waiting = append(q.waiting, m)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
}

// drain delivers records until none waits. If the handler panics or calls runtime.Goexit, a new goroutine goes on.
func (q *messageQueue) drain() {
	var current message
	defer func() {
		if current.from == nil {
			return
		}
		if cause := recover(); cause != nil && current.record.Message != panicNotice {
			q.logger().Error(panicNotice, "message", current.record.Message, "panic", fmt.Sprint(cause))
		}
		go q.drain()
	}()
	for current = q.take(); current.from != nil; current = q.take() {
		if handler := current.from.target(); handler.Enabled(context.Background(), current.record.Level) {
			_ = handler.Handle(context.Background(), current.record) // slog.Logger ignores it too
		}
	}
}

const (
	panicNotice = "log message dropped because the handler panicked"
	dropNotice  = "log messages dropped because the handler was blocked"
)

// take returns the oldest message, or the zero value to end the goroutine.
func (q *messageQueue) take() message {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	switch {
	case len(q.waiting) > 0:
		first := q.waiting[0]
		q.waiting[0], q.waiting = message{}, q.waiting[1:]
		return first
	case q.dropped > 0:
		notice := slog.NewRecord(time.Now(), slog.LevelWarn, dropNotice, 0)
		notice.AddAttrs(slog.Int("withheld", q.dropped))
		q.dropped = 0
		return message{&messageHandler{queue: q}, notice}
	}
	close(q.drained)
	q.waiting, q.drained = nil, nil
	return message{}
}

// flush waits for the handler, but not for long: it may be blocked, or be the caller.
func (q *messageQueue) flush() {
	q.mutex.Lock()
	drained := q.drained
	q.mutex.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(logqueue.ExitWait):
	}
}

// messageHandler queues records. It postpones WithAttrs and WithGroup, which are the program's code too.
type messageHandler struct {
	queue       *messageQueue
	derivations []func(slog.Handler) slog.Handler
}

func (h *messageHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.queue.level
}

func (h *messageHandler) Handle(_ context.Context, record slog.Record) error {
	h.queue.add(message{h, record.Clone()})
	return nil
}

func (h *messageHandler) WithAttrs(attributes []slog.Attr) slog.Handler {
	return h.derive(func(target slog.Handler) slog.Handler { return target.WithAttrs(slices.Clone(attributes)) })
}

func (h *messageHandler) WithGroup(name string) slog.Handler {
	return h.derive(func(target slog.Handler) slog.Handler { return target.WithGroup(name) })
}

func (h *messageHandler) derive(step func(slog.Handler) slog.Handler) slog.Handler {
	return &messageHandler{h.queue, append(slices.Clip(h.derivations), step)}
}

// target returns the program's handler with the attributes and groups of h.
func (h *messageHandler) target() slog.Handler {
	target := h.queue.target
	for _, step := range h.derivations {
		target = step(target)
	}
	return target
}

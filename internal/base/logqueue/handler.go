package logqueue

import (
	"context"
	"io"
	"log/slog"
)

type writer struct {
	queue *Queue
	class class
}

func (w writer) Write(text []byte) (int, error) {
	w.queue.add(w.class, text)
	return len(text), nil
}

// ErrorWriter queues each write as an error line.
func (q *Queue) ErrorWriter() io.Writer { return writer{q, classError} }

// Logger returns a logger that never blocks.
func (q *Queue) Logger() *slog.Logger { return q.logger(nil) }

func (q *Queue) logger(level *Level) *slog.Logger {
	return slog.New(&handler{q, level, q.format(writer{q, classOrdinary}), q.format(q.ErrorWriter())})
}

// KeptLogger is Logger for lines that are never displaced. The caller bounds them: it calls Flush after logging, and
// starts no more such work while the queue is Stalled.
func (q *Queue) KeptLogger() *slog.Logger { return slog.New(q.format(writer{q, classKept})) }

// Of returns the queue whose Logger log is or derives from, or nil.
func Of(log *slog.Logger) *Queue {
	if h, ok := log.Handler().(*handler); ok {
		return h.queue
	}
	return nil
}

// handler sorts records into classes by level.
type handler struct {
	queue            *Queue
	level            *Level // may be nil
	ordinary, errors slog.Handler
}

func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return (h.level == nil || level >= h.level.Level()) && h.ordinary.Enabled(ctx, level)
}

func (h *handler) Handle(ctx context.Context, record slog.Record) error {
	if record.Level >= slog.LevelError {
		return h.errors.Handle(ctx, record)
	}
	return h.ordinary.Handle(ctx, record)
}

func (h *handler) WithAttrs(attributes []slog.Attr) slog.Handler {
	return &handler{h.queue, h.level, h.ordinary.WithAttrs(attributes), h.errors.WithAttrs(attributes)}
}

func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{h.queue, h.level, h.ordinary.WithGroup(name), h.errors.WithGroup(name)}
}

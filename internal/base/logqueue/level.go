package logqueue

import "log/slog"

// Level is the lowest level that a logger writes. It can change while the logger and those derived from it are in use.
type Level struct {
	slog.LevelVar
	initial slog.Level
}

// Initial returns the level that the logger was created with.
func (l *Level) Initial() slog.Level { return l.initial }

// LeveledLogger is Logger with a Level of its own. The queue's other loggers are not affected by that level.
func (q *Queue) LeveledLogger(initial slog.Level) *slog.Logger {
	level := &Level{initial: initial}
	level.Set(initial)
	return q.logger(level)
}

// LevelOf returns the Level of a logger that is or derives from a LeveledLogger, or nil.
func LevelOf(log *slog.Logger) *Level {
	if h, ok := log.Handler().(*handler); ok {
		return h.level
	}
	return nil
}

// WithoutLevel returns a logger with the same output as log that no Level applies to.
func WithoutLevel(log *slog.Logger) *slog.Logger {
	if h, ok := log.Handler().(*handler); ok {
		return slog.New(&handler{h.queue, nil, h.ordinary, h.errors})
	}
	return log
}

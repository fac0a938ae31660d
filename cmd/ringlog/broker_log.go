package main

import (
	"io"
	"log/slog"

	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/ratelog"
)

// brokerLog puts a queue in front of standard error and returns its logger. The failure that ends the command goes
// through the queue too, so that a blocked output cannot prevent the exit.
func (app *application) brokerLog(level slog.Level) *slog.Logger {
	app.logQueue = logqueue.New(app.errorOutput, func(output io.Writer) slog.Handler {
		options := &slog.HandlerOptions{Level: min(level, slog.LevelDebug), ReplaceAttr: ratelog.Cut}
		if app.json {
			return slog.NewJSONHandler(output, options)
		}
		return slog.NewTextHandler(output, options)
	})
	app.errorOutput = app.logQueue.ErrorWriter()
	return app.logQueue.LeveledLogger(level)
}

package main

import (
	"bytes"
	"io"
	"log/slog"
	"time"

	"ringlog/internal/base/ratelog"
)

const (
	// logPatience is how long the broker waits for whoever takes its log, once: a terminal that is paused, a pipe that nobody reads.
	logPatience = time.Second
	// logLinesMax is how many lines wait for them then. What comes after these is counted.
	logLinesMax = 1000
)

// logHandler returns who writes the broker's log, to standard error, and what the broker calls when it ends.
func (app *application) logHandler(level slog.Level) (log slog.Handler, finish func()) {
	handler := func(output io.Writer) slog.Handler {
		options := &slog.HandlerOptions{Level: level, ReplaceAttr: ratelog.Cut}
		if app.json {
			return slog.NewJSONHandler(output, options)
		}
		return slog.NewTextHandler(output, options)
	}
	output := newLogWriter(app.errorOutput, logPatience, func(count int) []byte {
		var line bytes.Buffer
		slog.New(handler(&line)).Warn("log lines dropped because standard error was blocked", "withheld", count)
		return line.Bytes()
	})
	return handler(output), output.finish
}

// logWriter writes lines, and returns when they are written. When one takes too long it waits no more until all are: shards, event loops and
// a stop in order log too, and clients would wait for a person who reads. A handler of slog calls it, which does so for one line at a time.
type logWriter struct {
	patience time.Duration
	leftOut  func(count int) []byte // the line that says how many are missing

	waiting chan []byte   // nil is the last one
	written chan struct{} // has one when nothing waits any more
	ended   chan struct{} // closed behind the last one
	behind  bool
	missing int
}

func newLogWriter(output io.Writer, patience time.Duration, leftOut func(count int) []byte) *logWriter {
	w := &logWriter{patience: patience, leftOut: leftOut, waiting: make(chan []byte, logLinesMax), written: make(chan struct{}, 1), ended: make(chan struct{})}
	go func() { // ends with the process
		for line := range w.waiting {
			if line == nil {
				close(w.ended)
				return
			}
			_, _ = output.Write(line) // there is nobody left to tell
			if len(w.waiting) == 0 {
				select {
				case w.written <- struct{}{}:
				default:
				}
			}
		}
	}()
	return w
}

// Write implements io.Writer.
func (w *logWriter) Write(line []byte) (int, error) {
	select {
	case <-w.written: // since the last line, for which nobody waited
		w.behind = false
	default:
	}
	if w.missing > 0 && len(w.waiting) < cap(w.waiting)-1 { // room for both
		w.waiting <- w.leftOut(w.missing)
		w.missing = 0
	}
	select {
	case w.waiting <- bytes.Clone(line): // the handler uses its memory again
	default:
		w.missing++
		return len(line), nil
	}
	if !w.behind {
		timeout := time.NewTimer(w.patience)
		defer timeout.Stop()
		select {
		case <-w.written:
		case <-timeout.C:
			w.behind = true
		}
	}
	return len(line), nil
}

// finish waits as long once more for the lines that still wait: they say why the broker has ended, and go with the process. What is logged
// behind it is lost.
func (w *logWriter) finish() {
	timeout := time.After(w.patience)
	select {
	case w.waiting <- nil:
	case <-timeout:
		return
	}
	select {
	case <-w.ended:
	case <-timeout:
	}
}

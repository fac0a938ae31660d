package main

// A group commits, and a queue acknowledges, only records that have been delivered. What that means depends on standard
// output: a pipe or socket must have been read, a file must have been fsynced, and a terminal only written.

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const outputBufferBytes = 64 << 10

// outputFile is what consume needs of an os.File.
type outputFile interface {
	io.Writer
	Stat() (fs.FileInfo, error)
	Sync() error
	Fd() uintptr
}

// openOutput sets up the output of a run. The returned context also ends when the reader of a pipe exits.
func (c *consumeRun) openOutput(ctx context.Context) (_ context.Context, release func(), err error) {
	c.output = bufio.NewWriterSize(c.app.output, outputBufferBytes)
	file, isFile := c.app.written.Writer.(outputFile)
	if !isFile || c.group == "" && c.queue == "" {
		return ctx, func() {}, nil
	}
	info, err := file.Stat()
	if err != nil {
		return nil, nil, err
	}
	switch kind := info.Mode().Type(); kind {
	case 0:
		c.sync = file.Sync
	case fs.ModeNamedPipe, fs.ModeSocket:
		c.pipe = newOutputPipe(file, kind == fs.ModeSocket, c.readerTimeout)
		c.output.Reset(&c.pipe.buffer)
	}
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE) // it would end the process before it commits and leaves the group
	ctx, cancel := context.WithCancelCause(ctx)
	if c.pipe != nil && c.until == "" { // otherwise the reader may exit just after the last record
		go c.pipe.watch(ctx, cancel)
	}
	return ctx, func() {
		cancel(nil)
		signal.Stop(brokenPipe)
	}, nil
}

// deliver prints records in order and returns how many of them are delivered, counting markers and those that a filter
// hid. It returns fewer without an error if the run has stopped. While a reader is slow, it calls progress with that
// number about once a second.
func (c *consumeRun) deliver(ctx context.Context, records []*kgo.Record, progress func(delivered int)) (int, error) {
	if c.pipe != nil {
		return c.deliverToPipe(ctx, records, progress)
	}
	before := c.printed
	done := 0
	var err error
	for _, record := range records {
		var passed bool
		if passed, err = c.printRecord(ctx, record); !passed {
			break
		}
		done++
	}
	err = cmp.Or(err, c.output.Flush())
	if err == nil && c.sync != nil && c.printed > before {
		err = c.sync()
	}
	if err != nil {
		return 0, fmt.Errorf("writing records: %w", err)
	}
	return done, nil
}

func (c *consumeRun) deliverToPipe(ctx context.Context, records []*kgo.Record, progress func(int)) (delivered int, err error) {
	reportedAt := time.Now()
	report := func(read int) {
		if time.Since(reportedAt) >= commitInterval {
			progress(delivered + read)
			reportedAt = time.Now()
		}
	}
	for delivered < len(records) && !c.stopped() {
		if c.pipe.sinceInterrupt(ctx) > windowTime {
			return delivered, ctx.Err()
		}
		for _, record := range records[delivered:] {
			passed, err := c.printRecord(ctx, record)
			if err = cmp.Or(err, c.output.Flush()); err != nil {
				return delivered, fmt.Errorf("writing records: %w", err)
			}
			if !passed {
				break
			}
			if full := c.pipe.endRecord(); full {
				break
			}
		}
		read, err := c.pipe.send(ctx, report)
		delivered += read
		if err != nil {
			return delivered, c.readerFailure(err)
		}
	}
	return delivered, nil
}

// printRecord reports whether the run has passed the record, by printing or hiding it.
func (c *consumeRun) printRecord(ctx context.Context, record *kgo.Record) (passed bool, err error) {
	if c.stopped() {
		return false, nil
	}
	if !record.Attrs.IsControl() {
		err = c.emit(ctx, record)
	}
	return err == nil && c.halted == nil, err
}

func (c *consumeRun) readerFailure(cause error) error {
	hint := "the unread records are not committed, so the group gets them again"
	if c.queue != "" {
		hint = "the unread records go back to the queue"
	}
	if errors.Is(cause, errReaderStalled) {
		hint += "\nto wait longer: --reader-timeout"
	}
	return &failure{exitFailed, fmt.Errorf("writing records: %w", cause), hint}
}

// explainEnd turns the cancellation of a run into its result. An interrupt is the normal end of a run that has no other.
func (c *consumeRun) explainEnd(ctx context.Context, err error) error {
	switch {
	case !errors.Is(err, context.Canceled):
		return err
	case context.Cause(ctx) == errReaderExited && c.stopped():
		return nil
	case context.Cause(ctx) == errReaderExited:
		return errReaderExited
	case c.hasEnd:
		return err // a script must not mistake the output for complete
	}
	return nil
}

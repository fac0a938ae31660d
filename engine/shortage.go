package engine

import (
	"context"

	"ringlog/engine/disk"
)

// noteShortage remembers an operation that found no space or no file descriptor.
func (e *Engine) noteShortage(op *disk.Operation) {
	if op.Err != nil && isShortage(op.Err) {
		err := op.Err
		e.shortage.Store(&err)
	}
}

// TakeShortage returns the last disk error for lack of space or of file descriptors since the previous call, or nil.
// Work that waits for the end of a shortage causes a new one at least once per Options.CheckpointInterval.
func (e *Engine) TakeShortage() error {
	if err := e.shortage.Swap(nil); err != nil {
		return *err
	}
	return nil
}

// WriteBack waits until the segments durably hold all that was appended to a log. Truncate and ResetPlain begin with this
// wait, which lasts as long as a shortage does. Unlike them, it changes no record, so the caller can give it up.
func (e *Engine) WriteBack(ctx context.Context, id LogID) error {
	return e.onLog(ctx, id, func(j *job, l *Log) error { return l.waitFlushed(j, l.next.offset) })
}

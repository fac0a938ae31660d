package main

// A write to a pipe succeeds even if the reader never reads it. outputPipe therefore writes a window of records, and then
// asks the kernel for the unread bytes until the reader has taken them all.
//
// The window starts at one record and grows while the reader takes it within windowTime. A reader that fails early thus
// takes few records with it, and a slow one holds up neither commits nor rebalances. Writes never block: each follows a
// poll and fits into the room that the poll guarantees.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// firstReadTimeout bounds the wait for a reader that has read nothing yet, and readTimeout each later pause. The
	// latter is Kafka's max.poll.interval.ms, because a reader may work through a large buffer between two reads.
	firstReadTimeout, readTimeout = 30 * time.Second, 5 * time.Minute
	// interruptGrace is how long the reader still has after an interrupt.
	interruptGrace = 5 * time.Second
	commitInterval = time.Second

	windowTime       = time.Second
	windowRecordsMax = 1 << 20
	windowBytesMax   = 1 << 20

	// A reader is fast once it has taken fastRecordsMin records, on average within fastRecordTime.
	fastRecordsMin, fastRecordTime = 20, 10 * time.Millisecond

	// The kernel has no event for an empty pipe, so it is checked at growing intervals.
	pipeCheckMin, pipeCheckMax = 20 * time.Microsecond, 50 * time.Millisecond
)

var (
	errReaderExited  = errors.New("the reader of standard output has exited")
	errReaderStalled = errors.New("the reader of standard output has read nothing")
)

// outputPipe is standard output if that is a pipe or a socket.
type outputPipe struct {
	file    outputFile
	fd      int
	socket  bool
	timeout time.Duration // 0 selects the defaults

	buffer bytes.Buffer // the text of the window
	ends   []int        // of each record in buffer
	window int          // in records
	pace   readerPace

	// cutShort says that the reader has taken only a part of the first record of the last window. Any reader with a
	// buffer does that to later ones.
	cutShort      bool
	hasRead       bool
	interruptedAt time.Time
}

func newOutputPipe(file outputFile, socket bool, timeout time.Duration) *outputPipe {
	return &outputPipe{file: file, fd: int(file.Fd()), socket: socket, timeout: timeout, window: 1}
}

// endRecord notes that a record, which may have no text, ends at the end of buffer.
func (p *outputPipe) endRecord() (full bool) {
	p.ends = append(p.ends, p.buffer.Len())
	return p.isFull()
}

func (p *outputPipe) isFull() bool {
	return len(p.ends) >= p.window || p.buffer.Len() >= windowBytesMax
}

// recordsWithin returns how many records end within the first bytes of the window.
func (p *outputPipe) recordsWithin(bytes int) int { return sort.SearchInts(p.ends, bytes+1) }

// send writes the window, waits until it is read, and returns how many of its records were. It passes that number to
// report as it waits.
func (p *outputPipe) send(ctx context.Context, report func(read int)) (read int, err error) {
	began := time.Now()
	var t transfer
	err = p.await(ctx, &t, report)
	read = p.recordsWithin(t.read)
	p.cutShort = t.read > 0 && read == 0
	took := time.Since(began)
	p.window = nextWindow(p.window, read, p.isFull(), took)
	p.pace.observe(read, took)
	p.buffer.Reset()
	p.ends = p.ends[:0]
	return read, err
}

// nextWindow aims at windowTime, given that the reader has just taken some records in that time. It also grows past
// windowBytesMax, because it limits each poll, and each poll ends with a commit.
func nextWindow(window, records int, full bool, took time.Duration) int {
	perWindowTime := int(time.Duration(records) * windowTime / max(took, time.Microsecond))
	switch {
	case took > windowTime:
		return max(1, perWindowTime)
	case full && took < windowTime/2:
		return min(2*window, max(window, perWindowTime), windowRecordsMax)
	}
	return window
}

func (p *outputPipe) await(ctx context.Context, t *transfer, report func(int)) error {
	movedAt := time.Now()
	for t.read < p.buffer.Len() {
		moved, err := p.advance(t)
		if t.read == p.buffer.Len() {
			break // even if the reader has exited since
		}
		if err != nil {
			return err
		}
		if moved {
			movedAt = time.Now()
		}
		idle := time.Since(movedAt)
		if limit := p.idleLimit(); idle > limit {
			return fmt.Errorf("%w for %s", errReaderStalled, limit)
		}
		if p.sinceInterrupt(ctx) > interruptGrace {
			return errors.New("interrupted before the reader of standard output had read all records")
		}
		report(p.recordsWithin(t.read))
		if t.written < p.buffer.Len() {
			p.poll(pipeCheckMax)
		} else {
			pauseBriefly(min(max(idle/4, pipeCheckMin), pipeCheckMax))
		}
	}
	report(len(p.ends))
	return nil
}

func (p *outputPipe) idleLimit() time.Duration {
	if p.hasRead {
		return cmp.Or(p.timeout, readTimeout)
	}
	return cmp.Or(p.timeout, firstReadTimeout)
}

// advance writes what fits, and finds out how much has been read.
func (p *outputPipe) advance(t *transfer) (moved bool, err error) {
	wrote := 0
	for err == nil && t.written+wrote < p.buffer.Len() && p.poll(0) == unix.POLLOUT {
		var n int
		n, err = p.file.Write(p.chunkAt(t.written + wrote))
		wrote += n
	}
	if errors.Is(err, unix.EPIPE) || errors.Is(err, unix.ECONNRESET) {
		err = errReaderExited
	}
	unread, unreadErr := unreadBytes(p.fd, p.socket)
	events := p.poll(0) // after the count, which an exit may have cleared
	if unreadErr == nil && !unreadIsCleared(p.socket, events, err) {
		moved = t.observe(wrote, unread)
		p.hasRead = p.hasRead || t.read > 0
	}
	if isClosed(events) {
		return moved, errReaderExited
	}
	return moved, cmp.Or(err, unreadErr)
}

// chunkAt returns the next write. It ends with a record if one fits, so that giving up leaves no half line in the pipe.
func (p *outputPipe) chunkAt(start int) []byte {
	end := min(start+pipeWriteBytes, p.buffer.Len())
	if n := p.recordsWithin(end); n > 0 && p.ends[n-1] > start {
		end = p.ends[n-1]
	}
	return p.buffer.Bytes()[start:end]
}

// poll waits until there is room or the reader has exited, and returns the events.
func (p *outputPipe) poll(timeout time.Duration) int16 {
	fds := []unix.PollFd{{Fd: int32(p.fd), Events: unix.POLLOUT}}
	for {
		if _, err := unix.Poll(fds, int(timeout.Milliseconds())); err != unix.EINTR {
			return fds[0].Revents
		}
	}
}

func isClosed(events int16) bool { return events&(unix.POLLERR|unix.POLLHUP) != 0 }

// pauseBriefly is time.Sleep without its rounding up to a millisecond.
func pauseBriefly(duration time.Duration) {
	timeout := unix.NsecToTimeval(duration.Nanoseconds())
	_, _ = unix.Select(0, nil, nil, nil, &timeout) // a signal only shortens the pause
}

// watch cancels a run whose reader exits while there is nothing to print.
func (p *outputPipe) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	check := time.NewTicker(4 * pipeCheckMax)
	defer check.Stop()
	for !isClosed(p.poll(0)) {
		select {
		case <-ctx.Done():
			return
		case <-check.C:
		}
	}
	cancel(errReaderExited)
}

// sinceInterrupt returns how long ago it first found ctx ended, or 0.
func (p *outputPipe) sinceInterrupt(ctx context.Context) time.Duration {
	if ctx.Err() == nil {
		return 0
	}
	if p.interruptedAt.IsZero() {
		p.interruptedAt = time.Now()
	}
	return time.Since(p.interruptedAt)
}

// readerPace sums up how long the reader has taken for its records.
type readerPace struct {
	records int
	waited  time.Duration
	fast    bool // stays set
}

func (r *readerPace) observe(records int, took time.Duration) {
	r.records += records
	r.waited += took
	if r.records >= fastRecordsMin && r.waited/time.Duration(r.records) <= fastRecordTime {
		r.fast = true
	}
}

// transfer follows the bytes of one window through the pipe. Other writers may share the pipe, and a socket counts its
// overhead too, so read is a lower bound.
type transfer struct {
	written, read int
	unread        int // in the pipe at the last check, from all writers
	ahead         int // how much must still be read until the last written byte has left
}

// observe takes the bytes written since the last call and those now in the pipe, and reports whether any have moved.
func (t *transfer) observe(wrote, unread int) (moved bool) {
	drained := max(0, t.unread-unread)
	if wrote > 0 {
		t.ahead = unread
	} else {
		t.ahead = max(0, t.ahead-drained)
	}
	t.written += wrote
	t.unread = unread
	t.read = max(t.read, t.written-t.ahead)
	return wrote > 0 || drained > 0
}

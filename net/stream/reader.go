package stream

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/internal/base/stages"
)

const (
	// readAheadBytesMin and readAheadBytesMax bound the block into which small
	// frames are read ahead. A connection starts small and quadruples whenever one read
	// filled the block.
	readAheadBytesMin = 4 << 10
	readAheadBytesMax = 128 << 10

	// smallFrameBytesMax is the largest frame that is read ahead of. Moving the
	// cut-off last frame of a block costs at most this in copies per
	// readAheadBytesMax; larger frames are read exactly instead.
	smallFrameBytesMax = 32 << 10

	// reserveShare is the part of the pool that is left to blocks of at most
	// smallFrameBytesMax: a larger one is given only while that much stays free. Else
	// large frames, which may be slow to come, or are never finished by a peer that
	// means harm, would keep everybody from being served.
	reserveShare = 8

	// A request that waits costs some hundred bytes beside its own, which may be few. pipelinedMax bounds how many of all
	// connections do, not counting the first pipelinedFree of each.
	pipelinedFree = 16
	pipelinedMax  = 64 << 10

	// spaceBytesMin is the least room behind what was read that is worth
	// another read into the same block.
	spaceBytesMin = 1 << 10
)

const (
	_ = uint(readAheadBytesMax - smallFrameBytesMax)
	_ = uint(firstBytes - readAheadBytesMax)
)

// reader is the read side of a connection, owned by its event loop or its reader goroutine.
//
// Invariant: block.Bytes()[start:end] are bytes that came and were not yet
// given to the session; block may be nil only when start == end. frameBytes is the length of the
// frame that begins at start, 0 while its prefix is incomplete.
type reader struct {
	connection *connection

	block      *buffer.Buffer
	start, end int
	limit      int // how far the next read may fill the block
	frameBytes int

	readAhead int // size of the next block for small frames
	trusted   int // size of the largest frame that came whole
	due       int // how much of the large frame that has begun has to come next

	// bulky says that a large frame was delivered since the loop last cleared it.
	bulky bool

	// early are bytes that a loop has read and found no memory for. They come
	// before those in the socket.
	early []byte
	// ending is why nothing more is to be read: found by the loop, carried out
	// by run; nil while there is nothing.
	ending error

	// refused says that the session did not take what came.
	refused bool

	// charge is the size of the frame being received until a Turn takes it.
	charge int64

	// partial mirrors progress.partial.
	partial bool

	arrival arrival

	requestLine requestLine

	// attempt is readOnce as a func value, made once; its results follow.
	attempt func(descriptor uintptr) bool
	count   int
	err     error
	starved bool // the pool had nothing
}

func (r *reader) init(c *connection) {
	r.connection = c
	r.readAhead = readAheadBytesMin
}

// run receives frames until the connection ends and returns the reason, and
// whether the replies that are owed should still be written: to a peer that
// broke the protocol or is shut out yes, to one that is gone no.
func (r *reader) run() (reason error, polite bool) {
	r.attempt = r.readOnce
	if r.ending != nil {
		return r.connection.ended(r.ending), true
	}
	for {
		if err := r.screen(); err != nil {
			return r.connection.ended(err), false
		}
		if err := r.deliver(); err != nil {
			return r.connection.ended(err), true
		}
		if err := r.fill(); err != nil {
			reason = r.connection.ended(err)
			return reason, errors.Is(reason, ErrShutdown) || r.connection.halfClosed(reason)
		}
	}
}

// deliver gives all whole frames in the block to the session.
func (r *reader) deliver() error {
	c := r.connection
	delivered := int64(0)
	defer func() {
		if delivered > 0 {
			c.listener.options.Metrics.local().Requests.Add(delivered)
			c.progress.frames.Add(1)
			r.arrival = arrival{}
		}
	}()
	for {
		whole, err := r.measure()
		if err != nil || !whole {
			if err == nil && r.end > r.start && c.partial != nil {
				c.partial.ReceivedPart()
			}
			return err
		}
		if r.requestLine.suspect() { // too long to hold back
			return errHTTPRequest
		}
		r.arrival.stopAwaiting()
		if err := r.admit(); err != nil {
			return err
		}
		n := r.frameBytes
		frame := r.block
		data := frame.Bytes()[r.start : r.start+n : r.start+n]
		r.start += n
		r.frameBytes = 0
		large := n > smallFrameBytesMax
		if large {
			r.trusted, r.bulky = max(r.trusted, n), true
		}
		if n >= readAheadBytesMax {
			r.readAhead = readAheadBytesMin // what is read ahead of such a frame is copied
		}
		if r.start == r.end && (large || len(frame.Bytes())-r.end < spaceBytesMin) {
			r.block, r.start, r.end = nil, 0, 0 // our reference is the session's now
		} else {
			frame.Retain()
		}
		delivered++
		if !c.progress.spoke.Load() {
			c.listener.spoke(c)
		}
		r.charge = int64(n)
		err = c.session.Receive(frame, data)
		r.charge = 0
		r.arrival.Socket, r.arrival.Reading = 0, 0 // the next frame may have just been sent
		if err != nil {
			r.refused = true
			return err
		}
	}
}

// measure finds out how long the frame at start is and whether it is all there.
func (r *reader) measure() (whole bool, err error) {
	have := r.end - r.start
	options := &r.connection.listener.options
	if r.frameBytes == 0 && r.connection.splitter != nil {
		return r.split()
	}
	if r.frameBytes == 0 {
		prefix := r.connection.listener.prefixBytes
		if have < prefix {
			return false, nil
		}
		n, err := r.connection.session.FrameBytes(r.block.Bytes()[r.start : r.start+prefix : r.start+prefix])
		if err != nil {
			r.refused = true
			return false, err
		}
		if n < prefix {
			return false, fmt.Errorf("%w: frame of %d bytes", frontend.ErrMalformed, n)
		}
		if n > options.FrameBytesMax {
			return false, fmt.Errorf("%w: %d of %d bytes", frontend.ErrFrameTooLarge, n, options.FrameBytesMax)
		}
		r.frameBytes, r.due = n, 0
	}
	return have >= r.frameBytes, nil
}

// admit waits until the connection's own budget has room for one more request.
func (r *reader) admit() error {
	c := r.connection
	if err := c.awaitUnmuted(); err != nil {
		return err
	}
	if c.closed.Load() || c.draining.Load() {
		return ErrShutdown // ended names the true reason
	}
	if r.withinBudget() {
		return nil
	}
	if !c.heavy.Load() {
		return c.light.admit()
	}
	c.listener.options.Metrics.BudgetWaits.Add(1)
	defer addSince(&r.arrival.Earlier, stages.Now())
	c.progress.stalled.Store(true)
	defer c.progress.stalled.Store(false)
	c.waitFor(func() bool { return r.withinBudget() || c.draining.Load() }, nil)
	if c.closed.Load() || c.draining.Load() {
		return ErrShutdown
	}
	return nil
}

func (r *reader) withinBudget() bool {
	c := r.connection
	options := &c.listener.options
	pending := c.pending.Load()
	if pending == 0 {
		return true // one request is always allowed, however large
	}
	if pending >= pipelinedFree && c.pipelined.Exceeded() {
		return false // until its own replies have left, so there is always somebody to wake it
	}
	return pending < int64(options.InFlightRequestsMax) &&
		c.pendingBytes.Load()+int64(r.frameBytes) <= options.InFlightBytesPerConnectionMax
}

// takeCharge returns what the frame being received counts for, once.
func (r *reader) takeCharge() int64 {
	charge := r.charge
	r.charge = 0
	return charge
}

// fill reads at least one more byte of what is not a whole frame yet.
func (r *reader) fill() error {
	if err := r.makeRoom(); err != nil {
		return err
	}
	if r.frameBytes <= smallFrameBytesMax {
		r.limit = min(r.limit, r.end+readAheadBytesMax) // also in the rest of a large frame's block
	}
	r.notePartial()
	r.notePaced()
	for {
		r.count, r.err, r.starved = 0, nil, false
		if err := r.read(); err != nil {
			return err
		}
		if r.starved {
			if err := r.waitForBlock(readAheadBytesMin); err != nil {
				return err
			}
			r.arrival.grantedAt = stages.Now()
			continue
		}
		break
	}
	r.arrival.gotBytes()
	if r.err != nil {
		return r.err
	}
	if r.count == 0 {
		return io.EOF
	}
	r.requestLine.feed(r.block.Bytes()[r.end : r.end+r.count])
	r.end += r.count
	r.adaptReadAhead()
	r.connection.progress.reads.Add(1)
	r.connection.listener.options.Metrics.local().BytesIn.Add(int64(r.count))
	return nil
}

// notePartial tells the sweep goroutine whether part of a frame is there.
func (r *reader) notePartial() {
	if partial := r.end > r.start; partial != r.partial {
		r.partial = partial
		r.connection.progress.partial.Store(partial)
	}
}

// adaptReadAhead follows how much small traffic one read brings.
func (r *reader) adaptReadAhead() {
	switch {
	case r.frameBytes > smallFrameBytesMax: // read exactly, says nothing
	case r.end == r.limit:
		r.readAhead = min(4*r.readAhead, readAheadBytesMax)
	case r.count < r.readAhead/4:
		r.readAhead = max(r.readAhead/2, readAheadBytesMin)
	}
}

// readOnce is the attempt that syscall.RawConn repeats until it returns true;
// in between, it sleeps until the socket is readable. A connection with nothing
// half read gives its block back before it sleeps.
func (r *reader) readOnce(descriptor uintptr) bool {
	r.arrival.resume()
	if r.block == nil {
		r.block = r.tryBlock(readAheadBytesMin, r.readAhead)
		if r.block == nil {
			r.starved = true
			return true
		}
		r.limit = len(r.block.Bytes())
	}
	if len(r.early) > 0 {
		r.count = copy(r.block.Bytes()[r.end:r.limit], r.early)
		if r.early = r.early[r.count:]; len(r.early) == 0 {
			r.early = nil
		}
		return true
	}
	for {
		n, err := syscall.Read(int(descriptor), r.block.Bytes()[r.end:r.limit])
		switch err {
		case nil:
			r.count = n
			return true
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			if r.start == r.end {
				r.releaseBlock()
			} else {
				r.arrival.awaitBytes()
			}
			return false
		}
		r.err = os.NewSyscallError("read", err)
		return true
	}
}

// makeRoom sees to it that the block has room for what is to be read next and
// sets limit. Without a partial frame, readOnce takes the block instead.
func (r *reader) makeRoom() error {
	have := r.end - r.start
	if have == 0 {
		if r.block != nil && len(r.block.Bytes())-r.end < spaceBytesMin {
			r.releaseBlock()
		}
		if r.block != nil {
			r.limit = len(r.block.Bytes())
		}
		return nil
	}
	block := len(r.block.Bytes())
	switch {
	case r.frameBytes == 0 && block-r.end >= spaceBytesMin:
		if block > readAheadBytesMax {
			r.creditProgress(r.connection.listener.options.FrameBytesMax)
		}
		r.limit = block
		return nil
	case r.frameBytes == 0 && have > prefixBytesMax:
		return r.growForSplit(have, block)
	case r.frameBytes == 0:
		return r.replace(readAheadBytesMin, r.readAhead)
	case r.frameBytes > smallFrameBytesMax:
		return r.makeRoomForLarge(r.frameBytes)
	case block-r.start >= r.frameBytes:
		r.limit = block
		return nil
	}
	return r.replace(r.frameBytes, max(r.readAhead, r.frameBytes))
}

// replace moves what is half read to a new block of wantBytes, or, when the pool cannot spare that much, of
// needBytes, which it waits for. Meanwhile the bytes are on the Go heap: see large.go for the bound.
// An event loop cannot wait, and gets errHeavy instead.
func (r *reader) replace(needBytes, wantBytes int) error {
	if r.moveTo(r.tryBlock(needBytes, wantBytes)) {
		return nil
	}
	if !r.connection.heavy.Load() {
		return errHeavy
	}
	aside := bytes.Clone(r.block.Bytes()[r.start:r.end])
	r.releaseBlock()
	if err := r.waitForBlock(needBytes); err != nil {
		return err
	}
	r.end = copy(r.block.Bytes(), aside)
	r.connection.progress.frames.Add(1)
	return nil
}

// moveTo moves what is half read to block. It returns false if block is nil.
func (r *reader) moveTo(block *buffer.Buffer) bool {
	if block == nil {
		return false
	}
	have := copy(block.Bytes(), r.block.Bytes()[r.start:r.end])
	r.block.Release()
	r.block, r.start, r.end, r.limit = block, 0, have, len(block.Bytes())
	r.connection.progress.frames.Add(1)
	return true
}

// tryBlock takes a block of wantBytes from the pool, or of needBytes at least when
// it can give no more; nil when not even that.
func (r *reader) tryBlock(needBytes, wantBytes int) *buffer.Buffer {
	pool := r.connection.listener.options.Pool
	if r.oversized(needBytes) {
		return pool.TryGetOversized(needBytes)
	}
	if wantBytes > smallFrameBytesMax {
		block := pool.TryGetSparing(wantBytes, reserveBytes(pool))
		if block != nil || needBytes > smallFrameBytesMax {
			return block
		}
		r.readAhead, wantBytes = readAheadBytesMin, needBytes
	}
	return pool.TryGet(wantBytes)
}

// oversized reports whether a frame of that size is received outside of the pool's budget.
func (r *reader) oversized(size int) bool {
	options := &r.connection.listener.options
	return options.OversizedFrames && size > FrameBytesMaxOf(options.Pool.LimitBytes())
}

// reserveBytes is what blocks for large frames leave free.
func reserveBytes(pool *buffer.Pool) int64 { return pool.LimitBytes() / reserveShare }

// waitForBlock takes a block from the pool when it has one again.
func (r *reader) waitForBlock(size int) error {
	block, err := r.waitForMemory(size)
	if err != nil {
		return err
	}
	r.block, r.limit = block, len(block.Bytes())
	return nil
}

// waitForMemory waits for size bytes of the pool. REQUIRES: the reader holds no block.
func (r *reader) waitForMemory(size int) (*buffer.Buffer, error) {
	c := r.connection
	options := &c.listener.options
	options.Metrics.MemoryWaits.Add(1)
	r.arrival.stopAwaiting()
	defer addSince(&r.arrival.Memory, stages.Now())
	c.progress.stalled.Store(true)
	defer c.progress.stalled.Store(false)
	c.progress.queued.Store(true)
	defer c.progress.queued.Store(false)
	ctx := c.memoryContext
	if r.oversized(size) {
		return options.Pool.GetOversized(ctx, size)
	}
	if size > smallFrameBytesMax {
		return options.Pool.GetSparing(ctx, size, reserveBytes(options.Pool))
	}
	return options.Pool.Get(ctx, size)
}

// releaseBlock gives the block back, and with it whatever was half read.
func (r *reader) releaseBlock() {
	if r.block != nil {
		r.block.Release()
	}
	r.block, r.start, r.end = nil, 0, 0
}

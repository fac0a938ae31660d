package stream

import (
	"errors"
	"fmt"

	"ringlog/frontend"
)

// split is measure for a frontend.Splitter whose frame has no known length yet.
func (r *reader) split() (whole bool, err error) {
	have, limit := r.end-r.start, r.connection.listener.options.FrameBytesMax
	if have == 0 {
		return false, nil
	}
	n, err := r.askSplitter()
	switch {
	case errors.Is(err, errHeavy), errors.Is(err, ErrShutdown):
		return false, err
	case err != nil:
		r.refused = true
		return false, err
	case n < 0:
		return false, fmt.Errorf("%w: frame of %d bytes", frontend.ErrMalformed, n)
	case n > limit, n == 0 && have >= limit:
		return false, fmt.Errorf("%w: more than %d bytes", frontend.ErrFrameTooLarge, limit)
	}
	if n > 0 {
		r.frameBytes, r.due = n, 0
	}
	return n > 0 && have >= n, nil
}

// askSplitter calls Split, and waits for replies as frontend.ErrAwaitReply describes. An event loop gets errHeavy instead.
func (r *reader) askSplitter() (int, error) {
	c := r.connection
	for {
		owed := c.pending.Load() // before the call, since the reply may leave during it
		n, err := c.splitter.Split(r.block.Bytes()[r.start:r.end:r.end])
		if owed == 0 || !errors.Is(err, frontend.ErrAwaitReply) {
			return n, err
		}
		if !c.heavy.Load() {
			return 0, errHeavy
		}
		c.progress.stalled.Store(true)
		c.waitFor(func() bool { return c.pending.Load() < owed || c.draining.Load() }, nil)
		c.progress.stalled.Store(false)
		if c.closed.Load() || c.draining.Load() {
			return 0, ErrShutdown
		}
	}
}

// growForSplit doubles the room for a frame whose end has not arrived, up to the largest frame.
func (r *reader) growForSplit(have, block int) error {
	need := min(max(2*have, readAheadBytesMin), firstBytes, r.connection.listener.options.FrameBytesMax)
	if have > firstBytes-spaceBytesMin {
		return r.makeRoomForLarge(r.connection.listener.options.FrameBytesMax)
	}
	if block-r.start >= need {
		r.limit = block
		return nil
	}
	return r.replace(need, max(need, r.readAhead))
}

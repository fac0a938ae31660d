package stream

import (
	"fmt"

	"ringlog/frontend"
)

// split is measure for a frontend.Splitter whose frame has no known length yet.
func (r *reader) split() (whole bool, err error) {
	have, limit := r.end-r.start, r.connection.listener.options.FrameBytesMax
	if have == 0 {
		return false, nil
	}
	n, err := r.connection.splitter.Split(r.block.Bytes()[r.start:r.end:r.end])
	switch {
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

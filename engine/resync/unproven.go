package resync

import (
	"encoding/binary"
	"math"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// unproven looks for the place where the log goes on behind everything that is known to be durable. A torn end is to be expected there,
// and whole batches behind it prove nothing: writes overtake each other. But what was torn has a sector that was never written, and in
// space that was never used that reads as zeros (assumptions 2 and 3 of docs/applications/durability.md). A batch without one was written whole, so
// it and those behind it may have been acknowledged: it is damage, if whole batches follow.
//
// In a reused file a sector that was not written has older bytes and looks like damage. Where the file may be one the log ends, as it does at a
// hole, unless a single bit has changed (flipped).
func (s *Search) unproven(read []byte) (to Place, ok bool, err error) {
	if len(read) < record.HeaderBytes || neverWritten(read, s.From.Position, s.From) {
		return to, false, nil // as most logs end: this costs no read
	}
	s.known = Place{Position: s.Bytes, Offset: math.MaxInt64}
	if c := s.Checkpoint; c != nil && c.Segment == s.Segment {
		s.known.Position = min(c.Limit, s.Bytes)
	}
	if s.From.Position >= s.known.Position {
		return to, false, nil
	}
	s.epoch = s.Epoch
	to, ok, search, err := s.behindNamed()
	from := to
	if err == nil && !ok {
		to, ok, err = s.flipped()
	}
	if err == nil && !ok && search {
		to, ok, err = s.searchWritten(from)
	}
	if err == nil && !ok && s.rolled() {
		to, ok, err = s.upToEnd()
	}
	return to, ok, err
}

// behindNamed takes the word of damaged batches for where they end, until a whole one begins there. If none does, search says that to is where no
// batch is named any more, and that all before was written. Inside of a named batch nothing is looked for: its records may hold copies of batches,
// which are whole when it is torn behind them.
func (s *Search) behindNamed() (to Place, ok, search bool, err error) {
	for at := s.From; ; at = to {
		next, named, err := s.named(at)
		if err != nil || !named {
			return at, false, true, err
		}
		end, err := s.chain(next)
		if err != nil {
			return at, false, false, err
		}
		s.Cut = end
		torn, err := s.hole(at, next.Position, s.known.Position)
		if err != nil || torn {
			return at, false, false, err
		}
		if to = next; end.Position > to.Position {
			ok, err = s.endsUnused(end)
			return to, ok, false, err
		}
	}
}

// named returns where the batch at a place says that the next one begins; ok is false when there is no header of a batch of that offset.
func (s *Search) named(at Place) (next Place, ok bool, err error) {
	if at.Position >= s.known.Position {
		return next, false, nil
	}
	r := s.Open()
	header, err := r.View(at.Position, record.HeaderBytes, s.known.Position)
	if err != nil {
		return next, false, err
	}
	defer r.Release()
	if len(header) < record.HeaderBytes || !begins(header) {
		return next, false, nil
	}
	batch := record.Batch(header)
	if batch.BaseOffset() != at.Offset || batch.LastOffset() < at.Offset {
		return next, false, nil
	}
	return Place{Position: at.Position + int64(batch.SizeBytes()), Offset: batch.LastOffset() + 1}, true, nil
}

// searchWritten finds the first whole batch of a later offset behind from, up to the first sector that was never written.
func (s *Search) searchWritten(from Place) (to Place, ok bool, err error) {
	r := s.Open() // whose memory is the collector's: a search is rare
	for at := from.Position; at+disk.SectorBytes <= s.known.Position; at++ {
		view, err := r.View(at, disk.SectorBytes, s.known.Position)
		if err != nil {
			return to, false, err
		}
		if len(view) < disk.SectorBytes || (at == from.Position || at%disk.SectorBytes == 0) && neverWritten(view, at, from) {
			return to, false, nil
		}
		header := record.Batch(view)
		if at == from.Position || !begins(header) || header.BaseOffset() == s.From.Offset || header.BaseOffset()-s.Segment > math.MaxInt32 {
			continue
		}
		to = Place{Position: at, Offset: header.BaseOffset()}
		switch intact, err := s.intact(r, at, header); {
		case err != nil:
			return to, false, err
		case !intact:
			continue
		case to.Offset < s.Segment && !s.neverFreed():
			return to, false, nil // the file had it before, maybe in an earlier epoch
		}
		end, err := s.chain(to)
		switch {
		case err != nil:
			return to, false, err
		case end.Position == at:
			continue
		case to.Offset < s.From.Offset:
			return to, false, nil // the file had it before
		}
		s.Cut = end
		if ok, err = s.endsUnused(end); err != nil || ok {
			return to, ok, err
		}
		at = end.Position - 1
	}
	return to, false, nil
}

// upToEnd takes everything up to the end of a complete segment for damaged, if all of it was written.
func (s *Search) upToEnd() (to Place, ok bool, err error) {
	// What lies behind the end in its sector was written with it, as zeros.
	if torn, err := s.hole(s.From, sectorEnd(s.end.Position), s.known.Position); err != nil || torn {
		return to, false, err
	}
	ok, err = s.endsUnused(s.end)
	return s.end, ok, err
}

// endsUnused says whether there is space that was never used where a chain of batches ends, behind a batch that may be torn
// there, and others that are damaged.
func (s *Search) endsUnused(at Place) (bool, error) {
	if !s.neverFreed() {
		// The file may be a reused one. Zeros behind the chain say no more then than that the older records ended before them, or had some.
		return false, nil
	}
	for {
		next, named, err := s.named(at)
		if err != nil {
			return false, err
		}
		if !named {
			next = at
		}
		// The rest of the last block was written with it, as zeros, whatever was there before.
		start := plan.RoundUp(at.Position)
		end := max(plan.RoundUp(next.Position), start) + disk.BlockBytes
		unused, err := s.hole(Place{Position: start}, min(end, s.Bytes), s.Bytes)
		if err == nil && !unused && end > s.Bytes {
			return true, nil // there is none left to tell
		}
		if err != nil || unused || !named {
			return unused, err
		}
		if at, err = s.chain(next); err != nil {
			return false, err
		}
	}
}

// neverFreed says whether no segment has ever left the log, so that none of its files was used before.
func (s *Search) neverFreed() bool {
	m := s.Manifest
	return m.Segments[0].BaseOffset == 0 && m.Cleaned == 0 && !slices.ContainsFunc(m.Segments, func(f segment.Summary) bool { return f.Pass > 0 })
}

// hole says whether a sector that begins in [from, to), or goes on there, was never written. The one that to lies in counts as written,
// unless it has no more of the next batch than the offset, whose leading bytes are zero anyway. Behind limit nothing was.
func (s *Search) hole(from Place, to, limit int64) (bool, error) {
	r := s.Open()
	for at := from.Position; at < to; {
		end := at - at%disk.SectorBytes + disk.SectorBytes
		if end > to+lengthAt || end > max(to, limit) {
			break
		}
		if end > limit {
			return true, nil // nothing was ever there
		}
		view, err := r.View(at, int(end-at), limit)
		if err != nil {
			return false, err
		}
		if int64(len(view)) < end-at || neverWritten(view, at, from) {
			return true, nil
		}
		at = end
	}
	r.Release()
	return false, nil
}

// neverWritten says whether the rest of the sector that position lies in reads as zeros, view being what was read from there on. At the
// start of batch, the leading zeros of its offset do not count.
func neverWritten(view []byte, position int64, batch Place) bool {
	rest := view[:min(int64(len(view)), disk.SectorBytes-position%disk.SectorBytes)]
	if !IsZero(rest) {
		return false
	}
	var offset [8]byte
	binary.BigEndian.PutUint64(offset[:], uint64(batch.Offset))
	return position != batch.Position || len(rest) > len(offset) || string(rest) != string(offset[:len(rest)])
}

// IsZero says whether all bytes are.
func IsZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

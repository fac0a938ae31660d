// Package resync finds out where a log goes on behind bytes that are not what was written, in a segment that is not sealed. A start
// asks it, and so does who looks into a data directory without a broker: both come to the same verdict. It reads by way of its
// caller and decides, and does nothing else.
//
// This package is implementation, and can change in any release.
package resync

import (
	"errors"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// Place is where a batch begins, or where the last one ends.
type Place struct {
	Position int64 // in the segment's file
	Offset   int64
}

// Reader reads the segment's file.
type Reader interface {
	// View returns what the file has from position on, at least size bytes of it if there are so many below limit. It is good until the
	// next call.
	View(position int64, size int, limit int64) ([]byte, error)
	// Walk visits the whole batches from position on that end at or below limit, and returns where they end.
	Walk(position, limit int64, visit func(batch record.Batch) bool) (end int64, err error)
	// Release gives memory back. It is not called after an error.
	Release()
}

// Search is one place where a scan of a segment has ended, and what is known about it.
type Search struct {
	Manifest   *segment.Manifest
	Checkpoint *segment.CheckpointLog // of the manifest's generation, or nil
	Segment    int64                  // its base offset
	Bytes      int64                  // size of its file, in whole blocks
	From       Place                  // the scan has ended here
	Epoch      int32                  // of the batch before, -1 for none
	Index      Place                  // what a stored index of the segment covers, although the scan has ended before; else no place
	Open       func() Reader
	RightEpoch func(record.Batch) bool // as far as the manifest knows
	Journal    int64                   // the commit journal goes on with the log at this offset, and knows that everything below was flushed; else 0

	// Cut is up to where there were batches, as far as was seen, if the log ends at From.
	Cut Place

	end   Place // where the segment ended when the log went on in the next one; no place when there is none
	known Place // everything up to here was flushed, or the file ends here; it is never searched beyond
	epoch int32 // what follows has no lower one
}

// Find returns the place where the log goes on: what lies between is damage, and what follows is not. ok is false when the log ends at From,
// or nobody can tell: then plan.Recovery judges. read is what the scan has read there.
//
// The checkpoint and others know a place up to which everything was flushed, so a scan that ends below it has found damage and no torn
// end. Behind it the segment itself has to tell (unproven).
func (s *Search) Find(read []byte) (to Place, ok bool, err error) {
	if s.Checkpoint != nil && s.Checkpoint.Unproven {
		return to, false, nil
	}
	s.end, s.epoch = s.rolledEnd(), -1
	if s.rolled() && s.From.Offset >= s.end.Offset {
		return to, false, nil // as it should be
	}
	if to, ok, err = s.afterCorrupt(read); ok || err != nil {
		return to, ok, err
	}
	return s.afterWrongEpochs(read)
}

// afterCorrupt searches the end of any kind of corruption at From.
func (s *Search) afterCorrupt(read []byte) (to Place, ok bool, err error) {
	if s.known = s.vouched(); s.From.Position >= s.known.Position && s.Journal > s.From.Offset {
		if s.known, err = s.journaled(); err != nil {
			return to, false, err
		}
	}
	if s.From.Position >= s.known.Position {
		return s.unproven(read)
	}
	if s.known.Position > s.Bytes || s.From.Offset >= s.known.Offset {
		return to, false, nil
	}
	if to, ok, err = s.byHeader(); err == nil && !ok {
		to, ok, err = s.bySearch()
	}
	if err == nil && !ok && s.known == s.end {
		return s.end, true, nil // the log goes on in the next segment
	}
	if err == nil && !ok {
		to, ok, err = s.flipped() // no batch need follow the last one
	}
	if err == nil && !ok {
		to, ok, err = s.atKnown()
	}
	return to, ok, err
}

// atKnown takes everything up to the known place for corrupt, if an intact batch continues the log there.
func (s *Search) atKnown() (to Place, ok bool, err error) {
	r := s.Open()
	_, err = r.Walk(s.known.Position, s.Bytes, func(batch record.Batch) bool {
		ok = batch.BaseOffset() == s.known.Offset && s.RightEpoch(batch)
		return false
	})
	if err != nil {
		return to, false, err
	}
	r.Release()
	return s.known, ok, nil
}

// sectorEnd returns where the sector ends that has the byte before position.
func sectorEnd(position int64) int64 {
	return (position + disk.SectorBytes - 1) / disk.SectorBytes * disk.SectorBytes
}

// rolledEnd returns the place where the segment ended when the log went on in the next one. A complete segment is sealed a moment later, or much
// later when the disk is full or the journal holds its last bytes. In between nothing in the file follows its last batch, but the manifest knows.
func (s *Search) rolledEnd() Place {
	segments := s.Manifest.Segments
	at := slices.IndexFunc(segments, func(f segment.Summary) bool { return f.BaseOffset == s.Segment })
	if at < 0 || at+1 == len(segments) || segments[at].NextOffset != segments[at+1].BaseOffset || plan.RoundUp(segments[at].Bytes) > s.Bytes {
		return Place{}
	}
	return Place{Position: segments[at].Bytes, Offset: segments[at].NextOffset}
}

// rolled says whether the segment has others behind it.
func (s *Search) rolled() bool { return s.end != Place{} }

// vouched returns the place in the segment up to which everything is known to have been flushed. The checkpoint says so, or the index of
// a complete segment, which is written when all of that is durable.
func (s *Search) vouched() Place {
	c := s.Checkpoint
	switch {
	case s.rolled() && (c != nil && c.Segment > s.Segment || s.Index == s.end):
		return s.end
	case c != nil && c.Segment == s.Segment:
		return Place{Position: c.Position, Offset: c.Offset}
	}
	return Place{}
}

// journaled returns the place where the log goes on in the commit journal, by the batches' own word for where they end. There is no other: nothing
// need follow them in the file.
func (s *Search) journaled() (Place, error) {
	if s.rolled() && s.Journal >= s.end.Offset {
		return s.end, nil
	}
	s.known = Place{Position: s.Bytes, Offset: s.Journal}
	for at := s.From; ; {
		next, named, err := s.named(at)
		switch {
		case err != nil || !named || next.Position > s.Bytes || next.Offset > s.Journal:
			return Place{}, err
		case next.Offset == s.Journal:
			return next, nil
		}
		at = next
	}
}

// byHeader takes the damaged batch's own word for where it ends, if the next batch begins just there with just that offset: mostly it
// is records that are damaged, not the few bytes of a header.
func (s *Search) byHeader() (to Place, ok bool, err error) {
	r := s.Open()
	header, err := r.View(s.From.Position, record.HeaderBytes, s.known.Position)
	if err != nil {
		return to, false, err
	}
	defer r.Release()
	if len(header) < record.HeaderBytes {
		return to, false, nil
	}
	batch := record.Batch(header)
	to = Place{Position: s.From.Position + int64(batch.SizeBytes()), Offset: batch.LastOffset() + 1}
	if !s.inside(to) {
		return to, to == s.known, nil
	}
	end, err := s.chain(to)
	return to, end.Position > to.Position, err
}

// bySearch finds the first batch from which an unbroken chain reaches the known place. A whole batch alone proves nothing here:
// records may hold copies of batches.
func (s *Search) bySearch() (to Place, ok bool, err error) {
	r := s.Open() // whose memory is the collector's: a search is rare
	for at := s.From.Position + 1; at+record.HeaderBytes <= s.known.Position; {
		view, err := r.View(at, record.HeaderBytes, s.known.Position)
		if err != nil || len(view) < record.HeaderBytes {
			return to, false, err
		}
		for ; len(view) >= record.HeaderBytes; at, view = at+1, view[1:] {
			if !begins(view) {
				continue
			}
			if to = (Place{Position: at, Offset: record.Batch(view).BaseOffset()}); !s.inside(to) {
				continue
			}
			if intact, err := s.intact(r, at, view); err != nil {
				return to, false, err
			} else if !intact {
				at++
				break // view is no longer valid
			}
			end, err := s.chain(to)
			if err != nil || end == s.known {
				return to, err == nil, err
			}
			at = max(end.Position, at+1) // none of these batches reaches it either
			break
		}
	}
	return to, false, nil
}

// inside says whether a place lies between the damage's begin and the known place.
func (s *Search) inside(at Place) bool {
	return at.Position > s.From.Position && at.Position < s.known.Position && at.Offset > s.From.Offset && at.Offset < s.known.Offset
}

// begins says whether a batch may begin with header.
func begins(header []byte) bool {
	if record.Batch(header).Magic() != record.Magic { // without the cost of an error
		return false
	}
	_, _, err := record.Next(header)
	return err == nil || errors.Is(err, record.ErrShort)
}

// intact reports whether the batch whose header a search has found at position is whole. Records can hold thousands of
// false headers, so it uses the search's own reader, which has the bytes or will need them next.
func (s *Search) intact(r Reader, position int64, header record.Batch) (bool, error) {
	size, count := header.SizeBytes(), header.RecordCount()
	possible := header.BaseOffset() >= 0 && count >= 0 && count-1 <= header.LastOffsetDelta() && size <= batchBytesMax
	if !possible || position+int64(size) > s.known.Position {
		return false, nil
	}
	view, err := r.View(position, size, s.known.Position)
	return err == nil && len(view) >= size && record.Batch(view[:size]).Check() == nil, err
}

// batchBytesMax bounds the memory for one batch, as Reader.Walk does.
const batchBytesMax = 256 << 20

// chain follows whole batches from a place on, each at the offset where the one before ends, and returns where they end.
func (s *Search) chain(from Place) (end Place, err error) {
	r := s.Open()
	end = from
	end.Position, err = r.Walk(from.Position, s.known.Position, func(batch record.Batch) bool {
		if batch.BaseOffset() != end.Offset || !s.RightEpoch(batch) || batch.LeaderEpoch() < s.epoch {
			return false
		}
		end.Offset = batch.LastOffset() + 1
		return true
	})
	if err == nil {
		r.Release()
	}
	return end, err
}

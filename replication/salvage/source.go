package salvage

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/record"
)

// OpenLog is a log that the engine has open. Only the engine has its newest records, which may be in no segment yet.
type OpenLog struct {
	State engine.LogState
	// Read visits some batches from offset on, at least one if offset is below the log's end.
	Read func(ctx context.Context, offset int64, visit func(record.Batch) error) error
}

// Source reads a log that nothing is appended to. It reads the segment files itself where the engine cannot, so it also
// finds the records after corruption or a missing segment, and those of a log without a manifest or a directory.
type Source struct {
	directory  string
	open       *OpenLog
	segments   []sourceSegment
	spilled    []record.Batch
	generation uint64
	// Offsets below start were deleted, and those from limit on do not belong to the log. It had all those below end.
	start, end, limit int64
	// producerID, unless nil, replaces the batches of other producers with empty ones.
	producerID *int64
}

type sourceSegment struct {
	name string
	base int64
	// sealedEnd is the end offset of a segment that is complete and durable, else 0.
	sealedEnd int64
}

// NewSource reads the manifest in a log's directory. open is nil unless the engine has the log open. directory is empty
// for a log without real files.
func NewSource(directory string, open *OpenLog) (*Source, error) {
	s := &Source{directory: directory, open: open, limit: math.MaxInt64}
	if directory != "" {
		var err error
		if s.generation, err = s.findSegments(); err == nil {
			s.spilled, err = readSpill(directory+spillSuffix, s.generation)
		}
		if err != nil {
			return nil, err
		}
	}
	if open != nil {
		s.start, s.end = max(s.start, open.State.Start), max(s.end, open.State.Next)
		if open.State.Err == nil {
			s.limit = open.State.Next
		}
	}
	s.end = min(s.end, s.limit)
	return s, nil
}

// findSegments returns the generation of the log, or 0 without a manifest.
func (s *Source) findSegments() (generation uint64, err error) {
	var manifest *segment.Manifest
	content, err := os.ReadFile(filepath.Join(s.directory, segment.ManifestName))
	if err == nil {
		manifest, err = segment.DecodeManifest(content)
	}
	if errors.Is(err, segment.ErrNewerFormat) {
		return 0, err
	} else if err != nil {
		s.segments, err = listSegments(s.directory)
		return 0, err
	}
	if s.start = manifest.Start; manifest.State == segment.Cutting {
		s.limit = manifest.Cut
	}
	for _, summary := range manifest.Segments {
		found := sourceSegment{name: summary.Name(segment.LogSuffix), base: summary.BaseOffset}
		if summary.Sealed {
			found.sealedEnd = summary.NextOffset
		}
		s.segments, s.end = append(s.segments, found), summary.BaseOffset
	}
	return manifest.Gen, nil
}

// listSegments returns the segment files in a directory, which may be missing, in offset order.
func listSegments(directory string) (segments []sourceSegment, err error) {
	entries, err := os.ReadDir(directory) // names begin with the zero-padded offset
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if base, _, suffix, ok := segment.ParsePassName(entry.Name()); ok && suffix == segment.LogSuffix {
			segments = append(segments, sourceSegment{name: entry.Name(), base: base})
		}
	}
	return segments, err
}

// each visits the intact batches that overlap the offsets [from, to), in order.
func (s *Source) each(ctx context.Context, from, to int64, visit func(record.Batch) error) error {
	next, to := max(from, s.start), min(to, s.limit)
	if s.producerID != nil {
		visit = onlyProducer(*s.producerID, to, visit)
	}
	take := func(batch record.Batch) error {
		if batch.LastOffset() < next || batch.BaseOffset() >= to {
			return context.Cause(ctx)
		}
		next = batch.LastOffset() + 1
		if err := visit(batch); err != nil {
			return err
		}
		return context.Cause(ctx)
	}
	spilled := s.spilled
	takeSpilled := func(below int64) error {
		for ; len(spilled) > 0 && spilled[0].LastOffset() < below; spilled = spilled[1:] {
			if err := take(spilled[0]); err != nil {
				return err
			}
		}
		return nil
	}
	askEngine := func() error {
		for s.open != nil && next < min(to, s.open.State.Next) {
			before := next
			err := s.open.Read(ctx, next, take)
			if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrUnreadable) || errors.Is(err, engine.ErrOffsetOutOfRange) || err == nil && next == before {
				break
			} else if err != nil {
				return err
			}
		}
		return nil
	}
	if err := askEngine(); err != nil {
		return err
	}
	for i, f := range s.segments {
		limit := to
		if i+1 < len(s.segments) && s.segments[i+1].base > f.base {
			limit = min(to, s.segments[i+1].base)
		}
		if next >= limit || f.base >= limit {
			continue
		}
		err := scanFile(filepath.Join(s.directory, f.name), place{Offset: f.base}, limit, func(batch record.Batch, _ int64) error {
			if err := takeSpilled(batch.BaseOffset()); err != nil {
				return err
			}
			return take(batch)
		})
		if err != nil {
			return err
		}
	}
	if err := takeSpilled(math.MaxInt64); err != nil {
		return err
	}
	if s.open != nil {
		next = max(next, s.open.State.TailStart)
	}
	return askEngine()
}

// History describes the log that takes the place of a Source.
type History struct {
	Epochs     engine.Epochs
	Start, End int64
	// ReusedFrom, if positive, is the first leader epoch that may have been issued twice, and so identifies no records.
	ReusedFrom int32
}

// accountsFor reports whether the log has the offset under that leader epoch, or has deleted it.
func (h History) accountsFor(offset int64, epoch int32) bool {
	if offset < h.Start || offset >= h.End {
		return offset < h.Start
	}
	own, known := h.epochAt(offset)
	return known && own == epoch && (h.ReusedFrom <= 0 || epoch < h.ReusedFrom)
}

func (h History) epochAt(offset int64) (epoch int32, known bool) {
	for _, e := range slices.Backward(h.Epochs) {
		if e.Start <= offset {
			return e.Epoch, offset < h.End
		}
	}
	return 0, false
}

// Divergence is the suffix of a Source that another log lacks, or holds under other leader epochs.
type Divergence struct {
	From      int64
	LastEpoch int32
	// Mislabeled says that the other log has an epoch below LastEpoch at From. An election may have ignored the suffix
	// because a restored checkpoint hid its epoch. It is false if the open log knows the epoch.
	Mislabeled bool
}

// Diverges compares the log with its successor. Logs that agree on the epoch of an offset agree on everything below it,
// so it searches from the end, and usually reads one segment at most.
func (s *Source) Diverges(ctx context.Context, current History) (d Divergence, found bool, err error) {
	if o := s.open; o != nil && o.State.Err == nil && current.accountsFor(o.State.Next-1, o.State.Epochs.Last()) {
		return d, false, nil
	}
	d.From = s.start
	to, last, agreed := s.limit, int64(-1), false
	for i := len(s.segments) - 1; !agreed && to > s.start; i-- {
		from := s.start
		if i >= 0 {
			from = s.segments[i].base
		}
		err := s.each(ctx, from, to, func(batch record.Batch) error {
			switch {
			case current.accountsFor(batch.LastOffset(), batch.LeaderEpoch()):
				d.From, agreed = batch.LastOffset()+1, true
			case batch.RecordCount() > 0 && batch.LastOffset() > last:
				last, d.LastEpoch = batch.LastOffset(), batch.LeaderEpoch()
			}
			return nil
		})
		if err != nil {
			return d, false, err
		}
		to = from
	}
	d.From = max(d.From, current.Start)
	other, known := current.epochAt(d.From)
	d.Mislabeled = known && other < d.LastEpoch && (s.open == nil || s.open.State.Epochs.Last() < d.LastEpoch)
	return d, last >= d.From, nil
}

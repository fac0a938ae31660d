package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/journal"
	"ringlog/engine/segment"
)

// scannedFile describes the unbroken run of batches at the start of a segment file.
type scannedFile struct {
	segment.Summary
	epochs     []segment.Epoch
	emptyBelow int64 // the end of its first batch if that has no records, or 0
}

// rebuildInput is what remains of a log whose manifest is corrupt or missing.
type rebuildInput struct {
	id         LogID
	label      string
	files      []scannedFile
	earlier    *segment.Manifest      // log.meta.new, which is at most one change away from the lost manifest; or nil
	checkpoint *segment.CheckpointLog // or nil
	journal    []journal.Entry        // the log's intact entries, in order
}

// plan returns a manifest for the files, and the checkpoint entry that makes recovery scan its unsealed segments in full.
// It fails unless the files form one log that reaches as far as the other evidence does.
func (in rebuildInput) plan() (*segment.Manifest, segment.CheckpointLog, error) {
	m := &segment.Manifest{LogID: in.id, Label: in.label, Gen: in.generation()}
	chain, rest := chainFiles(in.files)
	if err := in.check(m.Gen, chain, rest); err != nil {
		return nil, segment.CheckpointLog{}, err
	}
	last := &chain[len(chain)-1]
	m.Start = chain[0].BaseOffset
	if known := in.knownAt(m.Gen); known != nil {
		m.Start, m.Cleaned, m.Segments = known.Start, known.Cleaned, absentBelow(known, m.Start)
	}
	for i, f := range slices.Concat(chain, rest) {
		f.Sealed = i < len(chain)-1
		if in.earlier != nil {
			same := func(s segment.Summary) bool { return s.BaseOffset == f.BaseOffset && s.Pass == f.Pass && s.Sealed }
			if at := slices.IndexFunc(in.earlier.Segments, same); at >= 0 && f.Sealed {
				s := &in.earlier.Segments[at]
				f.CreatedMillis, f.AppendedMillis, f.HorizonMillis = s.CreatedMillis, s.AppendedMillis, s.HorizonMillis
			}
		}
		m.Segments = append(m.Segments, f.Summary)
	}
	m.Start = max(m.Start, m.Segments[0].BaseOffset)
	var err error
	if m.Epochs, err = in.epochs(m.Gen, chain); err != nil {
		return nil, segment.CheckpointLog{}, err
	}
	entry := segment.CheckpointLog{LogID: in.id, Gen: m.Gen, Segment: last.BaseOffset, Offset: last.BaseOffset, Limit: noLimit}
	entry.Durable = m.Segments[len(m.Segments)-1].BaseOffset // so that recovery drops no segment
	if c := in.checkpoint; c != nil {
		if entry.Unproven = c.Unproven; c.Gen == m.Gen {
			entry.Durable, entry.HighWatermark = max(entry.Durable, c.Durable), c.HighWatermark
		}
	}
	return m, entry, nil
}

// knownAt returns what the earlier manifest says of a generation, or nil if a reset may have come between them.
func (in rebuildInput) knownAt(gen uint64) *segment.Manifest {
	switch m := in.earlier; {
	case m == nil || m.Gen == gen:
		return m
	case m.State == segment.Cutting && m.Gen+1 == gen:
		cut := *m
		if above := slices.IndexFunc(m.Segments, func(s segment.Summary) bool { return s.BaseOffset > m.Cut }); above > 0 {
			cut.Segments = m.Segments[:above]
		}
		// The truncation may have lowered both, because it removes whole batches.
		cut.Start, cut.Cleaned = min(m.Start, cut.Segments[len(cut.Segments)-1].BaseOffset), 0
		return &cut
	}
	return nil
}

// absentBelow returns the segments of m that have live offsets below the first file. Either retention has deleted them or
// they were lost, so they stay listed and recovery quarantines them.
func absentBelow(m *segment.Manifest, first int64) (absent []segment.Summary) {
	for i, s := range m.Segments {
		next := first
		if i+1 < len(m.Segments) {
			next = min(next, m.Segments[i+1].BaseOffset)
		}
		if s.BaseOffset >= first || next <= m.Start {
			continue
		}
		if !s.Sealed || s.NextOffset != next {
			s.Sealed, s.Bytes, s.NextOffset = true, 0, next
		}
		absent = append(absent, s)
	}
	return absent
}

// generation returns the latest one of which there is a trace.
func (in rebuildInput) generation() (gen uint64) {
	for i := range in.journal {
		gen = max(gen, in.journal[i].Gen)
	}
	if in.checkpoint != nil {
		gen = max(gen, in.checkpoint.Gen)
	}
	if in.earlier != nil && in.earlier.State == segment.Cutting {
		return max(gen, in.earlier.Gen+1)
	} else if in.earlier != nil {
		return max(gen, in.earlier.Gen)
	}
	return gen
}

// chainFiles returns the files that follow each other from the lowest offset on, and those that start after a gap. An
// interrupted compaction leaves two sets of files for the same offsets, of which the newer is used if it is complete.
func chainFiles(files []scannedFile) (chain, rest []scannedFile) {
	rest = slices.SortedFunc(slices.Values(files), func(a, b scannedFile) int {
		return cmp.Or(cmp.Compare(a.BaseOffset, b.BaseOffset), cmp.Compare(b.Pass, a.Pass))
	})
	starts := make(map[int64]bool, len(rest))
	for i := range rest {
		starts[rest[i].BaseOffset] = true
	}
	continued := func(f scannedFile) bool { return f.NextOffset > f.BaseOffset && starts[f.NextOffset] }
	for len(rest) > 0 {
		count := 1
		for count < len(rest) && rest[count].BaseOffset == rest[0].BaseOffset {
			count++
		}
		at := slices.IndexFunc(rest[:count], continued)
		if at < 0 {
			longest := slices.MaxFunc(rest[:count], func(a, b scannedFile) int { return cmp.Compare(a.NextOffset, b.NextOffset) })
			return append(chain, longest), rest[count:]
		}
		chain = append(chain, rest[at])
		for next := rest[at].NextOffset; rest[0].BaseOffset < next; {
			rest = rest[1:]
		}
	}
	return chain, nil
}

func (in rebuildInput) check(gen uint64, chain, rest []scannedFile) error {
	if len(chain) == 0 {
		return errors.New("there is no segment file")
	}
	last, c, earlier := &chain[len(chain)-1], in.checkpoint, in.earlier
	current, known := c != nil && c.Gen == gen, in.knownAt(gen)
	tail := last
	for i := range rest {
		if next := &rest[i]; next.Pass > 0 || next.BaseOffset < tail.NextOffset || in.journalEnd(gen, tail.NextOffset) < next.BaseOffset {
			return fmt.Errorf("the intact batches of %s end at offset %d, and the next file starts at %d", tail.Name(segment.LogSuffix), tail.NextOffset, next.BaseOffset)
		}
		tail = &rest[i]
	}
	switch {
	case earlier != nil && LogID(earlier.LogID) != in.id:
		return fmt.Errorf("%s belongs to log %s", segment.ManifestNewName, LogID(earlier.LogID))
	case current && last.NextOffset < c.Offset:
		return fmt.Errorf("the intact batches end at offset %d, and everything below %d was written", last.NextOffset, c.Offset)
	case known != nil && tail.BaseOffset < known.Segments[len(known.Segments)-1].BaseOffset:
		return fmt.Errorf("%s lists a later segment than the last file", segment.ManifestNewName)
	case c == nil && earlier == nil && len(in.journal) == 0:
		return fmt.Errorf("no checkpoint, journal entry or %s shows where the log ended", segment.ManifestNewName)
	}
	return nil
}

// journalEnd returns how far the journal continues the log from an offset.
func (in rebuildInput) journalEnd(gen uint64, offset int64) int64 {
	for i := range in.journal {
		if e := &in.journal[i]; e.Gen == gen && e.PreviousEnd <= offset {
			offset = max(offset, e.LastOffset+1)
		}
	}
	return offset
}

// epochs returns the leader epochs of the batches, after those that the earlier manifest has for deleted offsets.
func (in rebuildInput) epochs(gen uint64, chain []scannedFile) (epochs []segment.Epoch, err error) {
	if first := chain[0]; in.earlier != nil && (in.earlier.Gen == gen || in.earlier.State == segment.Cutting) {
		epochs = slices.DeleteFunc(slices.Clone(in.earlier.Epochs), func(e segment.Epoch) bool {
			return e.Start >= first.BaseOffset || len(first.epochs) > 0 && e.Epoch > first.epochs[0].Epoch
		})
	}
	for _, f := range chain {
		for _, e := range f.epochs {
			if n := len(epochs); n == 0 || e.Epoch > epochs[n-1].Epoch {
				epochs = append(epochs, e)
			} else if e.Epoch < epochs[n-1].Epoch {
				return nil, fmt.Errorf("the leader epoch falls to %d at offset %d", e.Epoch, e.Start)
			}
		}
	}
	return epochs, nil
}

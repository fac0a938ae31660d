package engine

import (
	"cmp"
	"slices"
	"strings"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
	"ringlog/record"
)

// A log opens although files of segments before its last one were removed, emptied or truncated: the manifest says which offsets
// they held, and the log end does not depend on them. These offsets are quarantined. The start offset and the manifest
// stay as they are, so no other replica deletes anything, and a file that is put back is used again.

// toleratesAbsent reports whether the manifest is known to be the current one. A segment file that it does not name
// may mean that it is older than the files, and that the absent segments were replaced by those.
func (r *recovery) toleratesAbsent() bool {
	m := r.manifest
	if m.State == segment.Cutting {
		return false
	}
	first, last := m.Segments[0].BaseOffset, m.Segments[len(m.Segments)-1].BaseOffset
	checkpoint, known := r.log.shard.checkpointer.checkpointOf(r.log, m)
	if known && checkpoint.Segment > last {
		return false
	}
	passes := make(map[int64]uint32, len(m.Segments))
	for _, s := range m.Segments {
		passes[s.BaseOffset] = s.Pass
	}
	for _, entry := range r.entries {
		offset, pass, suffix, ok := segment.ParsePassName(entry.Name)
		current, named := passes[offset]
		deleted, unfinishedRoll := offset < first, offset > last && known
		if ok && suffix == segment.LogSuffix && !(named && pass <= current) && !deleted && !unfinishedRoll && !r.isPatchOutput(entry.Name) {
			return false
		}
	}
	return true
}

// isPatchOutput reports whether a patch has marked the file. Unless the manifest names it, it has replaced nothing.
func (r *recovery) isPatchOutput(name string) bool {
	return strings.HasSuffix(name, segment.LogSuffix) && slices.ContainsFunc(r.entries, func(e disk.Entry) bool { return e.Name == name+segment.NewSuffix })
}

// removePatchOutputs durably removes the files of unfinished patches, which must not outlast their markers.
func (r *recovery) removePatchOutputs(j *job, named map[string]bool) error {
	for _, marker := range r.entries {
		if name, ok := strings.CutSuffix(marker.Name, segment.NewSuffix); ok && r.isPatchOutput(name) && !named[name] && r.missing == nil {
			if err := cmp.Or(r.log.unlink(j, name), r.log.syncDirectory(j)); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayLack reports whether the log can open without records of the ith segment of the manifest.
func (r *recovery) mayLack(i int) bool {
	if r.missing != nil || i == len(r.manifest.Segments)-1 || i > 0 && !r.log.segments[i-1].Sealed {
		return false
	}
	r.tolerant = r.tolerant || r.toleratesAbsent()
	return r.tolerant
}

// takeAbsent accepts f, the ith segment of the manifest, without its file. It reports whether that is possible.
func (r *recovery) takeAbsent(f *segmentFile, i int) bool {
	if !r.mayLack(i) {
		return false
	}
	if !f.Sealed { // a crash came between its roll and its seal
		f.Sealed, f.Bytes, f.NextOffset = true, 0, r.manifest.Segments[i+1].BaseOffset
	}
	f.absent = true
	return true
}

// sealedAbsent reports whether takeAbsent has sealed f. Its size is not known, so it stays quarantined even if its file
// is put back; a trim then sets the records aside.
func (f *segmentFile) sealedAbsent() bool { return f.Bytes == 0 && f.NextOffset > f.BaseOffset }

// quarantineAbsent reports the offsets of the segments that have no file, or a truncated one.
func (l *Log) quarantineAbsent() {
	for _, f := range l.segments {
		if f.absent && f.NextOffset > l.start {
			_ = l.noteCorruptRange(f, f.begin(), f.end(), errVanished)
		} else if f.short && f.NextOffset > l.start {
			_ = l.noteCorruptRange(f, f.begin(), f.end(), record.ErrShort)
		}
	}
}

// OffsetRange is the offsets from From up to, but not including, To.
type OffsetRange struct{ From, To int64 }

// Quarantined returns the offsets that are known to be corrupt or missing, in ascending order and with adjacent ranges
// joined. The result must not be modified. It is safe for concurrent use.
func (l *Log) Quarantined() []OffsetRange {
	if ranges := l.published.quarantined.Load(); ranges != nil {
		return *ranges
	}
	return nil
}

func (l *Log) publishQuarantined() {
	coarse := slices.ContainsFunc(l.corruptRanges, func(d corruptRange) bool { return !d.narrowed })
	if coarse { // whoever sees a new range must not take it for narrowed
		l.published.coarse.Store(true)
	}
	defer l.published.coarse.Store(coarse)
	if len(l.corruptRanges) == 0 {
		l.published.quarantined.Store(nil)
		return
	}
	var all, joined []OffsetRange
	for _, d := range l.corruptRanges {
		if from := max(d.from.offset, l.start); from < d.to.offset {
			all = append(all, OffsetRange{from, d.to.offset})
		}
	}
	slices.SortFunc(all, func(a, b OffsetRange) int { return cmp.Compare(a.From, b.From) })
	for _, r := range all {
		if n := len(joined) - 1; n >= 0 && r.From <= joined[n].To {
			joined[n].To = max(joined[n].To, r.To)
		} else {
			joined = append(joined, r)
		}
	}
	l.published.quarantined.Store(&joined)
}

package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// rebuildManifest replaces a corrupt or missing log.meta of a log that is not open, and does nothing for any other. Only
// directories that startup has found are considered: one that appears later is probably being restored.
func (s *shard) rebuildManifest(j *job, spec LogSpec) error {
	if !s.engine.registry.isUnknown(spec.ID) {
		return nil
	}
	l := &Log{id: spec.ID, label: spec.Label, shard: s, directory: spec.ID.String()}
	_, fault := readManifest(j, l.directory+"/"+segment.ManifestName)
	missing := errors.Is(fault, fs.ErrNotExist)
	if !missing && !errors.Is(fault, ErrCorrupt) {
		return nil
	}
	if err := s.unrebuildable[l.id]; err != nil { // a scan of the whole log is not repeated at every attempt to open it
		return err
	}
	list := disk.Operation{Kind: disk.ReadDirectory, Path: l.directory}
	if err := j.do(&list); err != nil {
		return nil // opening reports it
	}
	if missing && !slices.ContainsFunc(list.Entries, provesCreation) && s.engine.registry.unreplayed(l.id) == nil {
		return nil
	}
	in, err := l.gatherRebuildInput(j, list.Entries)
	if err != nil {
		return err
	}
	manifest, entry, err := in.plan()
	if err != nil {
		s.unrebuildable[l.id] = &segment.CorruptError{File: l.directory + "/" + segment.ManifestName, Reason: "the file is corrupt or missing, and cannot be rebuilt: " + err.Error()}
		return s.unrebuildable[l.id]
	}
	if spec.Config.Compact && slices.ContainsFunc(manifest.Segments, func(f segment.Summary) bool { return f.Pass > 0 }) {
		manifest.Cleaned = max(manifest.Cleaned, 1) // see cleanPass.swap
	}
	if spec.Config.FreeTrimmed { // see dropTrimmed
		chain, _ := chainFiles(in.files)
		manifest.Start = max(manifest.Start, chain[0].emptyBelow)
	}
	if manifest.Start > 0 && in.knownAt(manifest.Gen) == nil {
		if err := j.writeStartMarker(l.directory, manifest.Start); err != nil {
			return err
		}
	}
	if err := l.removeOtherSnapshots(j, list.Entries, in.files); err != nil {
		return err
	}
	// The old entry goes first. A truncation that left no other trace would make its position and limit wrong.
	s.checkpointer.put(entry)
	if err := s.checkpointer.checkpointNow(j); err != nil {
		return err
	}
	s.openedBefore[l.id] = true // if the directory's fsync fails, opening repeats it
	if err := j.replaceFile(l.directory, segment.ManifestName, segment.ManifestNewName, manifest.Encode(), true); err != nil {
		return err
	}
	s.logger.Warn("log.meta rebuilt from the segments; if records were deleted from the start of the log recently, check its start offset",
		"log", l.label, "id", l.id, "start", manifest.Start, "segments", len(manifest.Segments), "error", fault)
	return nil
}

// removeOtherSnapshots makes recovery replay all files. The rebuilt start offset may be lower than the lost one, and a
// later snapshot omits the aborted transactions below that. An earlier one has open transactions whose ends are gone.
func (l *Log) removeOtherSnapshots(j *job, entries []disk.Entry, files []scannedFile) error {
	first := slices.MinFunc(files, func(a, b scannedFile) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) }).BaseOffset
	for _, entry := range entries {
		if offset, suffix, ok := segment.ParseName(entry.Name); ok && suffix == segment.SnapshotSuffix && offset != first {
			if err := l.removeSnapshot(j, offset); err != nil {
				return err
			}
		}
	}
	return j.simple(disk.SyncDirectory, l.directory)
}

// provesCreation reports whether a file is more than an interrupted create leaves.
func provesCreation(entry disk.Entry) bool {
	offset, _, suffix, ok := segment.ParsePassName(entry.Name)
	return ok && (offset != 0 || suffix != segment.LogSuffix || entry.Bytes > 0)
}

func readManifest(j *job, path string) (*segment.Manifest, error) {
	content, err := j.readFile(path, manifestBytesMax)
	if err != nil {
		return nil, err
	}
	return segment.DecodeManifest(content)
}

func (l *Log) gatherRebuildInput(j *job, entries []disk.Entry) (in rebuildInput, err error) {
	in = rebuildInput{id: l.id, label: l.label}
	in.earlier, err = readManifest(j, l.directory+"/"+segment.ManifestNewName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrCorrupt) {
		return in, err
	}
	if i, ok := l.shard.checkpointer.find(l.id); ok {
		in.checkpoint = new(l.shard.checkpointer.loaded[i])
	}
	spilled, err := l.shard.readSpill(j, l.id)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return in, err
	}
	spilled.sort()
	for _, e := range spilled.of(l.id).entries {
		if e.whole {
			in.journal = append(in.journal, e.Entry)
		}
	}
	var restoredBelow int64
	if m := in.knownAt(in.generation()); m != nil {
		restoredBelow = min(assumedStart(entries, m.Start), m.Segments[0].BaseOffset)
	}
	for _, entry := range entries {
		base, pass, suffix, ok := segment.ParsePassName(entry.Name)
		if !ok || suffix != segment.LogSuffix || base < restoredBelow {
			continue
		}
		f := l.newFile(entry.Name)
		f.BaseOffset, f.Pass, f.prepared = base, pass, plan.RoundDown(entry.Bytes)
		scanned, err := l.scanFile(j, f)
		if err = errors.Join(err, l.shard.files.close(j, f)); err != nil {
			return in, fmt.Errorf("rebuild %s: %w", segment.ManifestName, err)
		}
		in.files = append(in.files, scanned)
	}
	return in, nil
}

// scanFile also fsyncs the file, because the new manifest may call it sealed. Its age starts anew, which delays retention.
func (l *Log) scanFile(j *job, f *segmentFile) (scannedFile, error) {
	now := l.shard.nowMillis
	s := scannedFile{Summary: segment.Summary{BaseOffset: f.BaseOffset, NextOffset: f.BaseOffset, Pass: f.Pass,
		MaxTimestamp: -1, MaxTimestampOffset: -1, CreatedMillis: now, AppendedMillis: now}}
	var w walker
	epoch, lastBase := int32(-1), int64(-1)
	end, _, err := w.walk(j, f, 0, f.prepared, func(batch record.Batch, _ int64) bool {
		if before := epochAt(s.epochs, lastBase); batch.BaseOffset() == s.NextOffset && max(before, 0) <= batch.LeaderEpoch() && batch.LeaderEpoch() < epoch {
			// Corruption has raised the epoch of the previous batch alone.
			if s.epochs = s.epochs[:len(s.epochs)-1]; batch.LeaderEpoch() > before {
				s.epochs = append(s.epochs, segment.Epoch{Epoch: batch.LeaderEpoch(), Start: lastBase})
			}
			epoch = batch.LeaderEpoch()
		}
		b := plan.Batch{BaseOffset: batch.BaseOffset(), LastOffset: batch.LastOffset(), Epoch: batch.LeaderEpoch(), Next: s.NextOffset, LastEpoch: epoch, Segment: s.BaseOffset}
		if !b.Follows() {
			return false
		}
		if b.Epoch > epoch {
			epoch, s.epochs = b.Epoch, append(s.epochs, segment.Epoch{Epoch: b.Epoch, Start: b.BaseOffset})
		}
		if batch.MaxTimestamp() > s.MaxTimestamp {
			s.MaxTimestamp, s.MaxTimestampOffset = batch.MaxTimestamp(), b.BaseOffset
		}
		if lastBase < 0 && batch.RecordCount() == 0 {
			s.emptyBelow = b.LastOffset + 1
		}
		s.NextOffset, lastBase = b.LastOffset+1, b.BaseOffset
		return true
	})
	if err != nil {
		return s, err
	}
	w.release()
	s.Bytes = end
	f.pin()
	defer f.unpin()
	return s, j.flush(f.file)
}

package engine

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/engine/journal"
	"ringlog/engine/segment"
)

// loseManifest corrupts log.meta, or removes the named files.
func (r *rig) loseManifest(names ...string) {
	r.Helper()
	path := func(name string) string { return filepath.Join(r.root, r.path(name)) }
	var err error
	if len(names) == 0 {
		err = os.WriteFile(path(segment.ManifestName), make([]byte, 4096), 0o644)
	}
	for _, name := range names {
		err = errors.Join(err, os.Remove(path(name)))
	}
	if err != nil {
		r.Fatal(err)
	}
}

func TestLastCopyRebuildsItsManifest(t *testing.T) {
	for _, lost := range [][]string{nil, {segment.ManifestName}, {segment.ManifestName, segment.ManifestNewName}} {
		for name, end := range map[string]func(*rig){"shutdown": (*rig).close, "kill": (*rig).crash} {
			t.Run(fmt.Sprint(name, lost), func(t *testing.T) {
				r := newRig(t)
				r.config.SegmentBytes = 16 << 10
				r.start()
				r.open()
				all := r.fill(10, 4000)[:9]
				if err := r.step.Truncate(t.Context(), r.id, 18); err != nil {
					t.Fatal(err)
				}
				r.close()
				r.start()
				r.open()
				all = slices.Concat(all, r.fill(5, 4000), r.fill(5, 50))
				epochs := slices.Clone(r.log.epochs)
				end(r)
				r.loseManifest(lost...)

				r.start()
				if err := r.tryOpen(); !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnknownLog) {
					t.Fatalf("a log that another replica can supply: %v", err)
				}
				r.lastCopy = true
				r.open()
				if got := r.log.epochs[:min(len(epochs), len(r.log.epochs))]; r.log.failed != nil || r.log.gen != 1 || !slices.Equal(got, epochs) {
					t.Fatalf("generation %d, epochs %v, want %v: %v", r.log.gen, got, epochs, r.log.failed)
				}
				all = append(all, r.fill(5, 4000)...)
				r.crash()
				r.lastCopy = false
				r.start()
				r.open()
				r.expect(all, r.readAll(0))
				r.close()
			})
		}
	}
}

func TestRebuildDoesNotTrustThePositionOfAnOlderCheckpoint(t *testing.T) {
	r := newRig(t)
	r.lastCopy, r.tune = true, func(o *Options) { o.JournalBytes = 0 }
	r.start()
	r.open()
	all := r.fill(3, 100)[:1]
	r.close()
	path := filepath.Join(r.root, segment.CheckpointName(0))
	older, err := os.ReadFile(path)
	r.start()
	r.open()
	err = errors.Join(err, r.step.Truncate(t.Context(), r.id, 2))
	all = append(all, r.fill(10, 4000)...)
	r.close()
	if err := errors.Join(err, os.WriteFile(path, older, 0o644)); err != nil {
		t.Fatal(err)
	}
	r.loseManifest(segment.ManifestName, segment.ManifestNewName)
	r.start()
	r.open()
	r.expect(all, r.readAll(0))
	r.close()
}

func TestRebuiltManifestOfACompactedLog(t *testing.T) {
	r := newRig(t)
	r.config, r.lastCopy = compacted(), true
	r.start()
	r.open()
	want := r.fillKeys(100, 7)
	for r.status().Cleaned == 0 {
		r.pass(defaultCleanInterval)
	}
	r.close()
	r.loseManifest(segment.ManifestName, segment.ManifestNewName)
	r.start()
	r.open()
	if r.status().Cleaned == 0 {
		t.Error("the log counts as never compacted")
	}
	if got, records := r.table(); !maps.Equal(got, want) || records >= 100 {
		t.Errorf("%d records make another table: %v", records, got)
	}
	r.close()
}

func TestManifestIsNotRebuiltForAnIncompleteLog(t *testing.T) {
	r := newRig(t)
	r.config.SegmentBytes, r.lastCopy = 16<<10, true
	r.start()
	r.open()
	all := r.fill(20, 4000)
	r.settle()
	segments := r.status().Segments
	r.close()
	r.loseManifest()
	directory := filepath.Join(r.root, r.id.String())
	without := func(path string, check func(putBack func())) {
		aside := filepath.Join(t.TempDir(), "aside")
		if err := os.Rename(path, aside); err != nil {
			t.Fatal(err)
		}
		r.start()
		check(func() {
			if err := os.Rename(aside, path); err != nil {
				t.Fatal(err)
			}
		})
		r.close()
	}
	for _, s := range []SegmentStatus{segments[1], segments[len(segments)-1]} {
		without(filepath.Join(directory, segment.FileName(s.BaseOffset, segment.LogSuffix)), func(putBack func()) {
			if err := r.tryOpen(); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "cannot be rebuilt") {
				t.Errorf("without segment %d: %v", s.BaseOffset, err)
			}
			putBack()
		})
	}
	without(directory, func(putBack func()) {
		if putBack(); r.tryOpen() == nil {
			t.Error("rebuilt in a directory that may still be being restored")
		}
	})
	r.start()
	r.open()
	r.expect(all, r.readAll(0))
	r.close()
}

func TestRebuildPlan(t *testing.T) {
	file := func(base, next int64, pass uint32) scannedFile {
		return scannedFile{Summary: segment.Summary{BaseOffset: base, NextOffset: next, Pass: pass}, epochs: []segment.Epoch{{Epoch: 3, Start: base}}}
	}
	at := func(base, offset int64) *segment.CheckpointLog {
		return &segment.CheckpointLog{Segment: base, Offset: offset, Durable: offset, Position: 500, Limit: 4096}
	}
	earlier := func(m segment.Manifest, last int64) *segment.Manifest {
		m.Segments = []segment.Summary{{BaseOffset: last}}
		return &m
	}
	cutAt := func(cut int64, bases ...int64) *segment.Manifest {
		m := &segment.Manifest{State: segment.Cutting, Cut: cut, Start: bases[0]}
		for _, base := range bases {
			m.Segments = append(m.Segments, segment.Summary{BaseOffset: base})
		}
		return m
	}
	two, gap := []scannedFile{file(10, 20, 0), file(20, 25, 0)}, []scannedFile{file(0, 7, 0), file(10, 20, 0)}
	lowerEpoch := scannedFile{Summary: two[1].Summary, epochs: []segment.Epoch{{Epoch: 2, Start: 20}}}
	for name, test := range map[string]struct {
		in   rebuildInput
		want string
	}{
		"finished compaction": {rebuildInput{files: []scannedFile{file(0, 10, 0), file(0, 20, 1), file(10, 20, 0), file(20, 25, 0)}, checkpoint: at(20, 25)},
			"0.1 sealed, 20.0, start 0 gen 0 epochs [{3 0}] durable 25"},
		"unfinished compaction": {rebuildInput{files: []scannedFile{file(0, 10, 0), file(0, 13, 1), file(10, 20, 0)}, checkpoint: at(10, 20)},
			"0.0 sealed, 10.0, start 0 gen 0 epochs [{3 0}] durable 20"},
		"gap that the journal fills": {rebuildInput{files: gap, journal: []journal.Entry{{PreviousEnd: 6, LastOffset: 7}, {PreviousEnd: 8, LastOffset: 9}}},
			"0.0, 10.0, start 0 gen 0 epochs [{3 0}] durable 10"},
		"gap that it does not fill": {rebuildInput{files: gap, checkpoint: at(0, 5), journal: []journal.Entry{{PreviousEnd: 8, LastOffset: 9}}}, "the next file starts at 10"},
		"gap of another generation": {rebuildInput{files: gap, journal: []journal.Entry{{PreviousEnd: 7, LastOffset: 9}, {Gen: 1, PreviousEnd: 20}}}, "the next file starts at 10"},
		"first file absent":         {rebuildInput{files: two, earlier: earlier(segment.Manifest{Start: 4}, 0)}, "0.0 sealed, 10.0 sealed, 20.0, start 4 "},
		"first file deleted":        {rebuildInput{files: two, earlier: earlier(segment.Manifest{Start: 10}, 0)}, "10.0 sealed, 20.0, start 10 "},
		"reset below the earlier start": {rebuildInput{files: two, journal: []journal.Entry{{Gen: 1}},
			earlier: earlier(segment.Manifest{Start: 22, Epochs: []segment.Epoch{{Epoch: 1}}}, 20)}, "10.0 sealed, 20.0, start 10 gen 1 epochs [{3 10}]"},
		"start and epochs of the earlier manifest": {rebuildInput{files: two, earlier: earlier(segment.Manifest{Start: 12, Epochs: []segment.Epoch{{Epoch: 1}, {Epoch: 3, Start: 8}}}, 10)},
			"10.0 sealed, 20.0, start 12 gen 0 epochs [{1 0} {3 8}] durable 20"},
		"truncation after the checkpoint": {rebuildInput{files: two, checkpoint: at(30, 35), earlier: cutAt(25, 10, 20, 30)},
			"10.0 sealed, 20.0, start 10 gen 1 epochs [{3 10}] durable 20"},
		"truncation below the start": {rebuildInput{files: two, earlier: &segment.Manifest{State: segment.Cutting, Cut: 23, Start: 23, Segments: []segment.Summary{{BaseOffset: 20}}}},
			"10.0 sealed, 20.0, start 20 gen 1 "},
		"last file absent after a truncation":  {rebuildInput{files: two, earlier: cutAt(32, 10, 20, 25, 40)}, "lists a later segment"},
		"first file absent after a truncation": {rebuildInput{files: two, earlier: cutAt(25, 0, 10, 20, 30)}, "0.0 sealed, 10.0 sealed, 20.0, start 0 gen 1 "},
		"shorter than the checkpoint":          {rebuildInput{files: two, checkpoint: at(20, 26)}, "everything below 26 was written"},
		"shorter than the earlier manifest":    {rebuildInput{files: two, earlier: earlier(segment.Manifest{}, 25)}, "lists a later segment"},
		"files of another log":                 {rebuildInput{files: two, earlier: earlier(segment.Manifest{LogID: LogID{7}}, 10)}, "belongs to log 07"},
		"no evidence of the end":               {rebuildInput{files: gap[:1]}, "shows where the log ended"},
		"falling epoch":                        {rebuildInput{files: []scannedFile{two[0], lowerEpoch}, checkpoint: at(20, 25)}, "falls to 2"},
		"no files":                             {rebuildInput{}, "no segment file"},
	} {
		m, entry, err := test.in.plan()
		got := fmt.Sprint(err)
		if err == nil {
			got = ""
			for _, s := range m.Segments {
				got += fmt.Sprintf("%d.%d%s, ", s.BaseOffset, s.Pass, map[bool]string{true: " sealed"}[s.Sealed])
			}
			got += fmt.Sprintf("start %d gen %d epochs %v durable %d", m.Start, m.Gen, m.Epochs, entry.Durable)
			if entry.Position != 0 || entry.Limit != noLimit {
				t.Errorf("%s: recovery would trust %+v", name, entry)
			}
		}
		if err == nil && !strings.HasPrefix(got, test.want) || !strings.Contains(got, test.want) {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}

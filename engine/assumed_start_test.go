package engine

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"ringlog/engine/segment"
	"ringlog/record"
)

// rebuildWithoutFirstSegment returns the batches of a stopped log that was rebuilt without its first segment, the
// path of that file, and a function that puts it back.
func rebuildWithoutFirstSegment(t *testing.T) (r *rig, all []record.Batch, first string, putBack func()) {
	r = newRig(t)
	r.config.SegmentBytes, r.lastCopy = 16<<10, true
	r.start()
	r.open()
	all = r.fill(12, 4000)
	r.close()
	name := segment.FileName(0, segment.LogSuffix)
	first = filepath.Join(r.root, r.path(name))
	content, err := os.ReadFile(first)
	if err != nil {
		t.Fatal(err)
	}
	r.loseManifest(name, segment.ManifestName, segment.ManifestNewName)
	r.start()
	r.open()
	all = append(all, r.fill(6, 4000)...) // leaves a log.meta.new with the assumed start
	r.close()
	return r, all, first, func() {
		if err := os.WriteFile(first, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSegmentBelowAnAssumedStartIsKeptAndCanBeAdded(t *testing.T) {
	r, all, _, putBack := rebuildWithoutFirstSegment(t)
	putBack()
	for range 2 {
		r.start()
		if r.open(); r.log.start == 0 || r.log.assumed.olderFiles != 1 {
			t.Fatalf("start %d, %+v", r.log.start, r.log.assumed)
		}
		r.close()
	}
	r.loseManifest(segment.ManifestName)
	r.start()
	r.open()
	r.expect(all, r.readAll(0))
	r.close()
}

func TestTrimEndsAnAssumedStart(t *testing.T) {
	r, _, first, putBack := rebuildWithoutFirstSegment(t)
	r.start()
	r.open()
	marker := filepath.Join(r.root, r.path(segment.FileName(r.log.start, segment.StartSuffix)))
	if _, err := os.Stat(marker); err != nil {
		t.Fatal(err)
	}
	if err := r.step.AdvanceStart(t.Context(), r.id, r.log.start+1); err != nil {
		t.Fatal(err)
	}
	r.close()
	putBack()
	r.start()
	r.open()
	r.close()
	for _, path := range []string{marker, first} {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestDiskMoveKeepsAnAssumedStartAndLeavesNoSegmentBehind(t *testing.T) {
	for olderFiles, wantDisk := range []int{1, 0} {
		r := newMoveRig(t, smallSegments, 1, 1)
		r.quiet, r.oracle.startMax = true, 1
		if err := r.step.AdvanceStart(t.Context(), r.id, 1); err != nil {
			t.Fatal(err)
		}
		r.log.assumed = assumedStart{offset: 1, olderFiles: olderFiles}
		r.moveTo(1)
		r.finish()
		marked := slices.Contains(r.disks[1].List(), r.path(segment.FileName(1, segment.StartSuffix)))
		if r.log.Disk() != wantDisk || marked != (wantDisk == 1) {
			t.Errorf("with %d older files the log is on disk %d; marker copied: %t", olderFiles, r.log.Disk(), marked)
		}
		r.stop()
	}
}

package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/segment"
)

// rebuildWithoutFirstSegment returns a stopped log that was rebuilt without its first segment, the
// path of that file, and a function that puts it back.
func rebuildWithoutFirstSegment(t *testing.T) (r *rig, first string, putBack func()) {
	r = newRig(t)
	r.config.SegmentBytes, r.lastCopy = 16<<10, true
	r.start()
	r.open()
	r.fill(12, 4000)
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
	r.fill(6, 4000) // leaves a log.meta.new with the assumed start
	r.close()
	return r, first, func() {
		if err := os.WriteFile(first, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSegmentBelowAnAssumedStartIsRemovedOnlyOnceItIsCopied(t *testing.T) {
	for name, meanwhile := range map[string]func(*rig){
		"nothing":         func(*rig) {},
		"another rebuild": func(r *rig) { r.loseManifest() },
		"a trim": func(r *rig) {
			r.start()
			r.open()
			if err := r.step.AdvanceStart(r.Context(), r.id, r.log.segments[1].BaseOffset); err != nil {
				r.Fatal(err)
			}
			r.close()
		},
	} {
		r, first, putBack := rebuildWithoutFirstSegment(t)
		meanwhile(r)
		putBack()
		for _, failure := range []error{syscall.ENOSPC, nil} {
			var copied []string
			r.tune = func(o *Options) {
				o.KeepTail = func(tail TornTail) error {
					if !tail.Restored {
						return nil
					}
					copied = tail.Files
					return failure
				}
			}
			r.start()
			r.open()
			r.close()
			_, err := os.Stat(first)
			if !slices.Equal(copied, []string{filepath.Base(first)}) || errors.Is(err, os.ErrNotExist) != (failure == nil) {
				t.Errorf("after %s: the copy of %v returned %v, and the file has %v", name, copied, failure, err)
			}
		}
	}
}

func TestDiskMoveKeepsAnAssumedStartAndLeavesNoSegmentBehind(t *testing.T) {
	for wantDisk, putBack := range []bool{true, false} {
		r := newMoveRig(t, smallSegments, 1, 1)
		start := r.log.segments[1].BaseOffset
		r.quiet, r.oracle.startMax, r.log.assumedStart = true, start, start
		if err := r.step.AdvanceStart(t.Context(), r.id, start); err != nil {
			t.Fatal(err)
		}
		if r.pass(time.Minute); putBack {
			if err := r.disks[0].WriteFile(r.path(segment.FileName(0, segment.LogSuffix)), make([]byte, 4096)); err != nil {
				t.Fatal(err)
			}
		}
		r.moveTo(1)
		r.finish()
		marked := slices.Contains(r.disks[1].List(), r.path(fmt.Sprintf("%020d.start", start)))
		if r.log.Disk() != wantDisk || marked == putBack {
			t.Errorf("put back: %t; the log is on disk %d; marker copied: %t", putBack, r.log.Disk(), marked)
		}
		r.stop()
	}
}

func TestRebuildDoesNotUseOtherSnapshots(t *testing.T) {
	r := newRig(t)
	r.config.SegmentBytes, r.lastCopy = 16<<10, true
	r.start()
	r.open()
	r.fill(12, 4000)
	r.close()
	snapshots := func() []string {
		found, _ := filepath.Glob(filepath.Join(r.root, r.path("*"+segment.SnapshotSuffix)))
		return found
	}
	if len(snapshots()) == 0 {
		t.Fatal("there is no snapshot")
	}
	r.loseManifest()
	r.start()
	if r.open(); r.log.side.remembered != 0 {
		t.Errorf("restored the snapshot at %d of %v", r.log.side.remembered, snapshots())
	}
	r.close()
}

func TestRebuildRemovesASnapshotFromBeforeItsSegments(t *testing.T) {
	r := newRig(t)
	r.config.SegmentBytes, r.lastCopy = 16<<10, true
	r.start()
	r.open()
	r.fill(12, 4000)
	if err := r.step.AdvanceStart(t.Context(), r.id, 8); err != nil {
		t.Fatal(err)
	}
	r.pass(time.Minute)
	r.close()
	earlier := filepath.Join(r.root, r.path(segment.FileName(1, segment.SnapshotSuffix)))
	if err := os.WriteFile(earlier, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	r.loseManifest()
	r.start()
	r.open()
	if _, err := os.Stat(earlier); err == nil {
		t.Error("the snapshot is still there")
	}
	r.close()
}

func TestRebuildAfterAResetBelowAnAssumedStart(t *testing.T) {
	r, _, _ := rebuildWithoutFirstSegment(t)
	r.start()
	r.open()
	result := errors.New("the reset has not ended")
	r.step.StartReset(r.log, Reset{Offset: 2}, func(err error) { result = err })
	if r.pass(time.Second); result != nil {
		t.Fatal(result)
	}
	r.close()
	r.loseManifest()
	r.start()
	if r.open(); r.log.start != 2 {
		t.Errorf("the log starts at %d", r.log.start)
	}
	r.close()
}

package engine

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ringlog/engine/segment"
)

func TestLogOpensWithoutOlderSegments(t *testing.T) {
	r := newRig(t)
	r.config.SegmentBytes = 16 << 10
	r.start()
	r.open()
	all := r.fill(20, 4000)
	r.settle()
	segments := r.status().Segments
	r.close()
	path := func(base int64) string {
		return filepath.Join(r.root, r.path(segment.FileName(base, segment.LogSuffix)))
	}
	first, third := path(0), path(segments[2].BaseOffset)
	if err := errors.Join(os.Rename(first, first+"~"), os.Truncate(third, 0)); err != nil {
		t.Fatal(err)
	}
	reopen := func(want ...SegmentStatus) {
		t.Helper()
		r.start()
		r.open()
		var ranges []OffsetRange
		for _, s := range want {
			ranges = append(ranges, OffsetRange{s.BaseOffset, s.NextOffset})
		}
		if got := r.log.Quarantined(); r.log.failed != nil || r.log.start != 0 || !slices.Equal(got, ranges) {
			t.Fatalf("quarantined %v, want %v; start %d: %v", got, ranges, r.log.start, r.log.failed)
		}
	}
	reopen(segments[0], segments[2])
	if _, err := r.read(0, 1<<20); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a read of the missing range: %v", err)
	}
	if got, err := r.read(segments[1].BaseOffset, 1<<20); err != nil || len(got) == 0 {
		t.Errorf("a read between the ranges: %d batches, %v", len(got), err)
	}
	r.close()

	// A segment file that the manifest does not name may have replaced the missing one.
	stranger := filepath.Join(r.root, r.path(segment.PassName(0, 1, segment.LogSuffix)))
	if err := os.Rename(first+"~", stranger); err != nil {
		t.Fatal(err)
	}
	r.start()
	if err := r.tryOpen(); err == nil && r.log.failed == nil {
		t.Error("the log opens beside a segment that its manifest does not name")
	}
	r.close()

	if err := errors.Join(os.Rename(stranger, first), os.Remove(third)); err != nil {
		t.Fatal(err)
	}
	reopen(segments[2])
	if err := r.step.AdvanceStart(t.Context(), r.id, segments[3].BaseOffset); err != nil {
		t.Fatal(err)
	}
	r.settle()
	if status := r.status(); status.Err != nil || len(status.Segments) != len(segments)-3 || len(r.log.Quarantined()) > 0 {
		t.Errorf("after the trim: %+v", status)
	}
	rest := r.readAll(segments[3].BaseOffset)
	r.expect(all[len(all)-len(rest):], rest)
	r.close()
}

func TestSegmentThatWasSealedWithoutItsFileIsNotSkipped(t *testing.T) {
	r := newRig(t)
	r.config.SegmentBytes = 16 << 10
	r.start()
	r.open()
	r.fill(20, 4000)
	r.settle()
	r.close()
	path := filepath.Join(r.root, r.path(segment.ManifestName))
	content, _ := os.ReadFile(path)
	m, err := segment.DecodeManifest(content)
	if err != nil {
		t.Fatal(err)
	}
	f := &m.Segments[len(m.Segments)-2]
	want, file := []OffsetRange{{f.BaseOffset, f.NextOffset}}, filepath.Join(r.root, r.path(f.Name(segment.LogSuffix)))
	*f = segment.Summary{BaseOffset: f.BaseOffset}
	if err := os.WriteFile(path, m.Encode(), 0o644); err != nil {
		t.Fatal(err)
	}
	for i, names := range [][2]string{{file, file + "~"}, {file + "~", file}} {
		if err := os.Rename(names[0], names[1]); err != nil {
			t.Fatal(err)
		}
		r.start()
		r.open()
		if err := r.step.AdvanceStart(t.Context(), r.id, int64(i+1)); err != nil { // writes the manifest
			t.Fatal(err)
		}
		r.settle()
		if got := r.log.Quarantined(); !slices.Equal(got, want) {
			t.Errorf("as %s: quarantined %v, want %v", names[1], got, want)
		}
		r.close()
	}
}

// Only ErrCorrupt makes the broker refill the replica at once. Segments below one block have no prepared space to show their loss.
func TestLossOfAllSegmentsIsCorruption(t *testing.T) {
	for _, size := range []int{1500, 9000} {
		r := newRig(t)
		r.config.SegmentMillis = 1000
		r.start()
		r.open()
		for range 2 {
			r.fill(1, size)
			r.pass(2 * time.Second)
		}
		segments := r.status().Segments
		if r.close(); len(segments) < 2 {
			t.Fatalf("segments %+v", segments)
		}
		for _, s := range segments {
			if err := os.Remove(filepath.Join(r.root, r.path(segment.FileName(s.BaseOffset, segment.LogSuffix)))); err != nil {
				t.Fatal(err)
			}
		}
		r.start()
		if err := r.tryOpen(); err != nil || !errors.Is(r.log.failed, ErrCorrupt) {
			t.Errorf("batches of %d bytes: the log does not open as corrupt: %v", size, err)
		}
		r.close()
	}
}

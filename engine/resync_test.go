package engine

import (
	"errors"
	"testing"

	"ringlog/engine/segment"
)

// Scenario 8, in the active segment: a start that reads it from its begin comes to damage long before the place that the checkpoint
// knows. It fences that batch and no more, whatever of it was hit; the log takes records, and so do the starts after it.
func TestDamageInTheActiveSegmentCostsNoMoreThanItself(t *testing.T) {
	for _, test := range []struct {
		tells    string
		bad      int
		position int // in the batch
		bits     byte
	}{
		{"its records", 17, 300, 0x10},
		{"its length", 17, 10, 0x40},
		{"its magic", 17, 16, 0x01},
		{"its base offset", 17, 7, 0x80},
		{"records of the last one", 39, 300, 0x10},
		{"the length of the last one", 39, 10, 0x40},
		{"the magic of the last one", 39, 16, 0x01},
		{"the base offset of the last one", 39, 7, 0x80},
		{"the last offset of the last one", 39, 26, 0x04},
	} {
		t.Run(test.tells, func(t *testing.T) {
			r, d := crashRig(t, LogConfig{}, nil)
			all := r.fill(40, 1000)
			r.close()
			d = d.Kill(1)
			bad := test.bad
			if err := d.Corrupt(r.path(segment.FileName(0, segment.LogSuffix)), int64(bad*len(all[0])+test.position), test.bits); err != nil {
				t.Fatal(err)
			}
			for life := range 3 {
				for _, suffix := range []string{segment.IndexSuffix, segment.TimeIndexSuffix} { // as a kill leaves it
					_ = remove(d, r.path(segment.FileName(0, suffix)))
				}
				snapshot := r.path(segment.FileName(all[len(all)-1].LastOffset()+1, segment.SnapshotSuffix))
				switch life {
				case 0:
					_ = remove(d, snapshot)
				case 1:
					if err := d.WriteFile(snapshot, []byte("no snapshot")); err != nil {
						t.Fatal(err)
					}
				}
				r.on(d)
				r.start()
				r.open()
				if r.log.failed != nil {
					t.Fatalf("life %d: the log is fenced as a whole: %v", life, r.log.failed)
				}
				if got := int(r.alone.batches); got != len(all)-1 { // what producers sent is learned from both sides of the damage
					t.Fatalf("life %d: the replica knows of %d batches", life, got)
				}
				if r.alone.missed != 1 {
					t.Errorf("life %d: the replica is told %d times that batches are lost", life, r.alone.missed)
				}
				r.expect(all[:bad], r.readTo(0, all[bad].BaseOffset()))
				if _, err := r.read(all[bad].BaseOffset(), 1<<20); !errors.Is(err, ErrCorrupt) {
					t.Fatalf("life %d: the damaged batch: %v", life, err)
				}
				r.expect(all[bad+1:], r.readAll(all[bad].LastOffset()+1))
				if m := r.step.Metrics(); m.DamagedRanges != 1 || m.PoisonedLogs != 0 {
					t.Fatalf("life %d: %d ranges are fenced, %d logs poisoned", life, m.DamagedRanges, m.PoisonedLogs)
				}
				all = append(all, r.fill(3, 1000)...)
				r.close()
				d = d.Kill(1)
			}
		})
	}
}

// Damage that deleted records had is passed over when the whole log is replayed: what lies behind it in its segment stays readable.
func TestDamageBelowTheStartCostsNothingBehindIt(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	all := r.fill(40, 1000)
	if err := r.step.AdvanceStart(t.Context(), r.id, all[10].BaseOffset()); err != nil {
		t.Fatal(err)
	}
	r.close()
	d = d.Kill(1)
	if err := d.Corrupt(r.path(segment.FileName(0, segment.LogSuffix)), int64(5*len(all[0])+300), 0x10); err != nil {
		t.Fatal(err)
	}
	if err := d.WriteFile(r.path(segment.FileName(all[39].LastOffset()+1, segment.SnapshotSuffix)), []byte("no snapshot")); err != nil {
		t.Fatal(err)
	}
	r.on(d)
	r.start()
	r.open()
	r.expect(all[10:], r.readAll(all[10].BaseOffset()))
	if got := int(r.alone.batches); got != len(all)-1 {
		t.Errorf("the replica knows of %d batches", got)
	}
	if m := r.step.Metrics(); m.DamagedRanges != 0 {
		t.Errorf("%d ranges are fenced", m.DamagedRanges)
	}
	r.close()
}

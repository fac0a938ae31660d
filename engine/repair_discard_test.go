package engine

import (
	"slices"
	"syscall"
	"testing"

	"ringlog/engine/disk"
	"ringlog/test/kit/testenv"
)

func TestDiscardedBatchesAreReplacedAndReplayed(t *testing.T) {
	for _, r := range []OffsetRange{{0, 1}, {45, 46}, {70, 90}, {125, 130}} {
		s := newDamageScene(t)
		s.detect()
		offsets := OffsetRange{s.all[r.From].BaseOffset(), s.all[r.To-1].LastOffset() + 1}
		if err := s.step.Discard(t.Context(), s.id, offsets); err != nil {
			t.Fatal(err)
		}
		if _, err := s.step.Narrow(t.Context(), s.id, true); err != nil || !slices.Equal(s.log.Quarantined(), []OffsetRange{offsets}) {
			t.Fatalf("%v are quarantined instead of %v: %v", s.log.Quarantined(), offsets, err)
		}
		replayed := false
		s.alone.truncated = func(int64) { replayed = true }
		if s.patch(s.all); !replayed { // batches of the same size may have other markers
			t.Errorf("%v: the replica keeps the state of the discarded batches", offsets)
		}
		if s.again(s.disk, 1); s.status().Cleaned != 0 {
			t.Errorf("%v: the patch has marked the log as compacted", offsets)
		}
		s.expect(s.all, s.readEach())
	}
}

func TestDiskFailsAndReturnsAtAnyPointOfAPatch(t *testing.T) {
	for _, name := range []string{"near batches", "emptied"} {
		s := newDamageScene(t)
		damageKinds[name].harm(s)
		damaged, tune := s.disk, s.tune
		s.tune = func(o *Options) {
			if tune != nil {
				tune(o)
			}
			o.Disks = []DiskOptions{{Directory: o.Directory, Shards: 1, Open: func() (disk.Disk, error) { return s.disk.Sibling(), nil }}}
		}
		for turns, done := 1, false; !done; turns += testenv.Volume(7, 1) {
			s.disk = damaged.Crash(1)
			s.detect()
			s.narrow()
			left := turns
			s.step.drive = func() error {
				if left--; left == 0 {
					s.step.FailDisk(0, syscall.EIO)
				}
				return s.step.Turn()
			}
			_, _ = s.step.Patch(t.Context(), s.id, copyOf(s.all, 0))
			if done = left > 0; !done {
				if err := s.step.CloseDisk(t.Context(), 0); err != nil {
					t.Fatal(err)
				}
				s.disk, s.alone = s.disk.Kill(uint64(turns)), new(aloneReplica)
				err := s.step.ReopenDisk(t.Context(), 0, DiskOptions{})
				if err == nil {
					_, err = s.step.RecoverLog(t.Context(), 0, LogSpec{ID: s.id, Label: "orders-3", Config: s.config, Replica: s.alone})
				}
				if err == nil {
					err = s.step.AdmitDisk(0)
				}
				if err != nil {
					t.Fatalf("%s, after %d turns: %v", name, turns, err)
				}
				s.log, _ = s.step.Log(s.id)
				s.readEach()
				s.narrow()
				s.patch(s.all)
			}
			left = -1
			s.expect(s.all, s.readEach())
			if n := s.metrics().DamagedRanges; n != 0 {
				t.Errorf("%s, after %d turns: %d ranges are counted", name, turns, n)
			}
			s.step.Abandon()
		}
	}
}

func TestPatchKeepsTheCompactionMarkOfEitherLog(t *testing.T) {
	for _, c := range []struct{ own, source int64 }{{1, 0}, {20, 0}, {0, 20}} {
		s := newDamageScene(t)
		s.detect()
		s.log.cleaning.cleaned = c.own
		if err := s.step.Discard(t.Context(), s.id, OffsetRange{0, s.all[1].BaseOffset()}); err != nil {
			t.Fatal(err)
		}
		if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, c.source)); err != nil {
			t.Fatal(err)
		}
		if s.again(s.disk, 1); s.status().Cleaned != 1 {
			t.Errorf("%+v: compacted below %d, want 1", c, s.status().Cleaned)
		}
	}
}

func TestPatchKeepsDiscardedBatchesOnRequest(t *testing.T) {
	s := newDamageScene(t)
	s.detect()
	var both []OffsetRange
	for _, batch := range s.all[:2] {
		both = append(both, OffsetRange{batch.BaseOffset(), batch.LastOffset() + 1})
		if err := s.step.Discard(t.Context(), s.id, both[len(both)-1]); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.log.Discarded(); !slices.Equal(got, both) {
		t.Errorf("%v are discarded instead of %v", got, both)
	}
	patch := copyOf(s.all, 0)
	patch.Keep = both[:1]
	if patched, err := s.step.Patch(t.Context(), s.id, patch); err != nil || !slices.Equal(patched, both[1:]) || len(s.log.Discarded()) > 0 {
		t.Errorf("patched %v and left %v: %v", patched, s.log.Discarded(), err)
	}
	s.again(s.disk, 1)
	s.expect(s.all, s.readEach())
}

func TestLogWithDiscardedBatchesIsNotCompacted(t *testing.T) {
	r, _ := crashRig(t, compacted(), nil)
	r.fillKeys(60, 3)
	if err := r.step.Discard(t.Context(), r.id, OffsetRange{5, 6}); err != nil {
		t.Fatal(err)
	}
	if r.pass(4 * defaultCleanInterval); r.status().Cleaned != 0 || len(r.log.Quarantined()) == 0 {
		t.Errorf("compacted below %d, and %v are quarantined", r.status().Cleaned, r.log.Quarantined())
	}
}

func TestLogOpenedWithAHoldIsNotCompacted(t *testing.T) {
	r, _ := crashRig(t, compacted(), nil)
	r.close()
	r.start()
	r.holdCompaction = true
	r.open()
	r.fillKeys(60, 3)
	for _, held := range []bool{true, false} {
		if r.pass(4 * defaultCleanInterval); (r.status().Cleaned == 0) != held {
			t.Errorf("held %t: compacted below %d", held, r.status().Cleaned)
		}
		r.log.HoldCompaction(false)
	}
}

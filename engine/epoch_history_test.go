package engine

import (
	"errors"
	"slices"
	"testing"
	"time"

	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// epochScene is a log with three batches in each of the leader epochs 2, 4 and 6.
type epochScene struct {
	*rig
	disk *crash.Disk
	all  []record.Batch
	want Epochs
}

func newEpochScene(t *testing.T) *epochScene {
	s := new(epochScene)
	s.rig, s.disk = crashRig(t, LogConfig{}, withoutJournal)
	for _, epoch := range []int32{2, 4, 6} {
		s.leadUnder(epoch)
		s.all = append(s.all, s.fill(3, 1000)...)
	}
	s.want = slices.Clone(s.log.epochs)
	return s
}

func (s *epochScene) leadUnder(epoch int32) {
	if err := s.step.Lead(s.Context(), s.id, epoch); err != nil {
		s.Fatal(err)
	}
}

func (r *rig) checkpointWithoutEpochs() {
	if err := r.step.onLog(r.Context(), r.id, func(j *job, _ *Log) error { return j.shard.checkpointer.checkpointNow(j) }); err != nil {
		r.Fatal(err)
	}
}

// restart kills the engine, gives some batches another epoch, and corrupts their records too if asked to.
func (s *epochScene) restart(epoch int32, records bool, batches ...int) {
	s.disk = s.killed(s.disk, func(content []byte) {
		for _, n := range batches {
			batch := record.Batch(content[n*len(s.all[0]):])
			if batch.SetLeaderEpoch(epoch); records {
				batch[300] ^= 1
			}
		}
	})
}

func (s *epochScene) expectHistory(quarantined int) {
	s.Helper()
	if l := s.log; !slices.Equal(l.epochs, s.want) || len(l.Quarantined()) != quarantined || l.next.offset != s.all[8].LastOffset()+1 {
		s.Fatalf("epochs %v, want %v; quarantined %v; end %d", l.epochs, s.want, l.Quarantined(), l.next.offset)
	}
}

func TestEpochHistoryIsSavedInTheBackground(t *testing.T) {
	for _, batches := range [][]int{{0}, {3, 4, 5}, {8}} {
		for _, records := range []bool{false, true} {
			s := newEpochScene(t)
			s.pass(15 * time.Second)
			s.restart(7, records, batches...)
			s.expectHistory(1)
			for _, n := range batches {
				s.all[n].SetLeaderEpoch(s.all[n].LeaderEpoch() - 1)
			}
			if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 0)); err == nil {
				t.Error("a patch has changed saved epochs")
			}
		}
	}
}

func TestEpochHistoryIsCorrectedByAPatch(t *testing.T) {
	for name, c := range map[string]struct {
		epoch   int32
		records bool
		batches []int
	}{
		"the first epoch is lost":  {99, true, []int{0, 1, 2}},
		"a whole epoch is lost":    {99, true, []int{3, 4, 5}},
		"an epoch begins late":     {2, true, []int{3}},
		"an epoch begins early":    {4, true, []int{1, 2}},
		"an epoch is invented":     {3, true, []int{2, 3}},
		"only the epoch is higher": {68, false, []int{4}},
		"the same where it begins": {68, false, []int{3}},
	} {
		for restarts := range 2 {
			t.Run(name, func(t *testing.T) {
				s := newEpochScene(t)
				s.restart(c.epoch, c.records, c.batches...)
				if _, err := s.step.Narrow(t.Context(), s.id, false); err != nil {
					t.Fatal(err)
				}
				for range restarts {
					s.pass(10 * time.Second)
					s.restart(0, false)
					s.pass(time.Second)
				}
				if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 0)); err != nil {
					t.Fatal(err)
				}
				s.expectHistory(0)
				if below := s.log.epochsBelow(); below != s.log.next.offset {
					t.Errorf("epochs are known only below %d", below)
				}
				s.restart(0, false)
				s.expectHistory(0)
			})
		}
	}
}

func TestEpochHistoryIsCorrectedAtTheEndOfTheLog(t *testing.T) {
	s := newEpochScene(t)
	s.checkpointWithoutEpochs()
	s.restart(7, true, 8)
	if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 0)); err != nil {
		t.Fatal(err)
	}
	s.expectHistory(0)
}

func TestEpochHistoryTakesNoEpochOutOfOrder(t *testing.T) {
	for _, epoch := range []int32{1, 5} {
		s := newEpochScene(t)
		s.restart(4, true, 3)
		s.all[3].SetLeaderEpoch(epoch)
		if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 0)); err == nil {
			t.Errorf("epoch %d was accepted between 2 and 4", epoch)
		}
		s.expectHistory(1)
	}
}

// A follower may get batches of the previous epoch for those offsets.
func TestEpochHistoryForgetsASavedEpochWhoseBatchesWereLost(t *testing.T) {
	s := newEpochScene(t)
	if err := s.step.onLog(t.Context(), s.id, func(j *job, l *Log) error { return l.saveEpochs(j) }); err != nil {
		t.Fatal(err)
	}
	s.disk = s.killed(s.disk, func(content []byte) { clear(content[6*len(s.all[0]):]) })
	if saved := s.log.side.epochsSaved; !slices.Equal(saved, s.want[:2]) {
		t.Errorf("the manifest has the epochs %v", saved)
	}
}

func TestEpochHistoryWithAFlippedBitCostsAtMostOneBatch(t *testing.T) {
	for n := range 8 { // the last batch may as well be torn
		for _, bit := range []int{0, 1, 2, 31} {
			s := newEpochScene(t)
			s.restart(s.all[n].LeaderEpoch()^int32(1)<<bit, false, n)
			q := s.log.Quarantined()
			if s.log.next.offset != s.all[8].LastOffset()+1 || len(q) > 1 || len(q) == 1 && q[0].To-q[0].From > int64(s.all[n].RecordCount()) {
				t.Errorf("bit %d of batch %d: quarantined %v; end %d", bit, n, q, s.log.next.offset)
			}
		}
	}
}

func TestEpochHistoryIsRestoredFromTheJournal(t *testing.T) {
	for n := range 3 {
		r, d := crashRig(t, LogConfig{}, func(o *Options) { o.JournalBytes = 1 << 20 })
		all := r.fill(3, 1000)
		r.killed(d, func(content []byte) {
			copy(content, slices.Concat(all...)) // as if they had been written back
			record.Batch(content[n*len(all[0]):]).SetLeaderEpoch(4)
		})
		if r.log.lastEpoch() != 0 || len(r.log.Quarantined()) > 0 {
			t.Fatalf("batch %d: epochs %v; quarantined %v", n, r.log.epochs, r.log.Quarantined())
		}
		r.expect(all, r.readAll(0))
	}
}

func TestEpochHistoryTakesALoweredFirstBatchFromTheJournal(t *testing.T) {
	s := new(epochScene)
	s.rig, s.disk = crashRig(t, LogConfig{}, func(o *Options) { o.JournalBytes = 1 << 20 })
	s.all = s.fill(4, 1000)
	s.leadUnder(1)
	s.all = append(s.all, s.fill(5, 1000)...)
	s.want = slices.Clone(s.log.epochs)
	s.killed(s.disk, func(content []byte) {
		copy(content, slices.Concat(s.all...))
		record.Batch(content[4*len(s.all[0]):]).SetLeaderEpoch(0)
	})
	s.expectHistory(0)
}

func TestEpochHistoryIgnoresARaisedEpochBeforeACorruptBatch(t *testing.T) {
	for _, checkpoint := range []bool{false, true} {
		for _, at := range []int{7, 16, 300} {
			s := newEpochScene(t)
			if checkpoint {
				s.checkpointWithoutEpochs()
			}
			s.killed(s.disk, func(content []byte) {
				record.Batch(content[3*len(s.all[0]):]).SetLeaderEpoch(68)
				content[4*len(s.all[0])+at] ^= 0x40
			})
			s.expectHistory(1)
		}
	}
}

// withoutManifest kills the engine and has it rebuild log.meta.
func (r *rig) withoutManifest(d *crash.Disk, spoil func(first []byte)) {
	r.Helper()
	d = d.Kill(1)
	r.step.Abandon()
	name := r.path(segment.FileName(0, segment.LogSuffix))
	content, err := d.ReadFile(name)
	spoil(content)
	if err := errors.Join(err, d.WriteFile(name, content), d.WriteFile(r.path(segment.ManifestName), make([]byte, 4096))); err != nil {
		r.Fatal(err)
	}
	r.lastCopy = true
	r.on(d)
	r.start()
	r.open()
}

func TestEpochHistoryIsRebuiltWithoutARaisedEpoch(t *testing.T) {
	for _, n := range []int{0, 3, 4} {
		s := newEpochScene(t)
		s.checkpointWithoutEpochs()
		s.withoutManifest(s.disk, func(content []byte) { record.Batch(content[n*len(s.all[0]):]).SetLeaderEpoch(68) })
		s.expectHistory(1)
	}
}

func TestEpochHistoryIsRebuiltWithAnEpochThatOnlyTheJournalHas(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 16000}, func(o *Options) { o.JournalBytes = 1 << 20 })
	all, _ := r.rollUnsealed(d, nil, 1000)
	r.withoutManifest(d, func(content []byte) { clear(content) })
	if q := r.log.Quarantined(); len(q) > 0 {
		t.Fatalf("quarantined %v", q)
	}
	r.expect(all, r.readAll(0))
}

func TestEpochHistoryIsNotSavedAheadOfItsBatches(t *testing.T) {
	s := newEpochScene(t)
	s.leadUnder(8)
	s.log.enterEpoch(8) // as while its first write is in flight
	s.pass(15 * time.Second)
	if saved := Epochs(s.log.side.epochsSaved); saved.Last() == 8 {
		t.Errorf("the manifest has the epochs %v", saved)
	}
}

package group

import (
	"encoding/binary"
	"slices"
	"testing"

	"ringlog/group/coord"
	"ringlog/group/share"
	"ringlog/meta"
)

// The queue of these tests has more pages of dead jobs than a batch holds. Every fourth job is dead, and each page spans
// one unfinished job.
const (
	crashPages     = 340
	crashPageJobs  = 480
	crashPageSpan  = 4 * crashPageJobs
	crashQueueNext = crashPages * crashPageSpan
)

// scatteredDeadJobs gives the pages their ids from firstID on.
func scatteredDeadJobs(firstID int64) share.Progress {
	const dead = crashPages * crashPageJobs
	progress := share.Progress{Next: crashQueueNext, Dead: dead, DeadList: &share.DeadProgress{Listed: dead}}
	for i := range int64(crashPages) {
		page := share.DeadPage{ID: firstID + i}
		for job, gap := 0, i*crashPageSpan; job < crashPageJobs; job, gap = job+1, 3 {
			for _, n := range []int64{gap, 1, 1, int64(share.Rejected)} {
				page.Data = binary.AppendVarint(page.Data, n)
			}
		}
		progress.DeadPages = append(progress.DeadPages, page)
		progress.Unfinished = append(progress.Unfinished, share.Jobs{First: i*crashPageSpan + 2, Last: i*crashPageSpan + 2})
	}
	return progress
}

func (r successorRig) storePages(p *share.Partition, dead []share.DeadPage) {
	s := ShareState{Topic: r.id(), Token: 77, Dead: dead, Marks: p.Marks()}
	s.Snapshot, s.Sequence = p.Snapshot()
	r.ask(&StoreShare{GroupID: "workers", States: []ShareState{s}})
}

// loadPartition restores partition 0 as a leader does.
func (r successorRig) loadPartition(t *testing.T) *share.Partition {
	stored := r.ask(&ReadShareState{GroupID: "workers", Topic: r.id()}).(*ShareState)
	if len(stored.Snapshot) == 0 && len(stored.Dead) == 0 {
		return share.New(0, -1)
	}
	p, err := share.Restore(stored.Snapshot)
	wantError(t, "restore", err, nil)
	p.RestoreMarks(stored.Marks)
	wantError(t, "restore dead jobs", p.RestoreDead(stored.Dead), nil)
	p.RestoreWaiting(stored.Waiting)
	p.Configure(1, share.Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: 2000})
	return p
}

// rejectUnfinished changes every page.
func rejectUnfinished(t *testing.T, p *share.Partition) {
	spans, _ := p.Acquire(0, &share.Batch{Last: crashQueueNext - 1}, &share.Request{Holder: 1, Records: crashPages}, nil)
	var acks []share.Ack
	for _, span := range spans {
		acks = append(acks, share.Ack{First: span.First, Last: span.Last, Type: share.Reject})
	}
	if _, err := p.Acknowledge(1, acks); err != nil || len(acks) != crashPages {
		t.Fatalf("%d jobs were rejected: %v", len(acks), err)
	}
}

// batchEnd moves the end of a log back to the start of a chain of records that fits into one batch.
func batchEnd(log []coord.Record, end int) int {
	start, bytes := end, 0
	for log[start-1].WithNext {
		start--
	}
	for _, record := range log[start:] {
		if bytes += len(record.Key) + len(record.Value); !record.WithNext {
			break
		}
	}
	if bytes > coord.BatchBytesMax {
		return end
	}
	return start
}

func TestCrashWithinALargeStoreLeavesTheOldOrTheNewJobs(t *testing.T) {
	type s = successorRig
	redrive := func(p *share.Partition, start int64) {
		offsets := []int64{start, start + crashPageSpan + 4, crashQueueNext - 4}
		if result, _ := p.Redrive(share.Redrive{Offsets: offsets, Kept: true}, start, crashQueueNext); result.Revived != len(offsets) {
			t.Fatalf("the re-drive returned %+v", result)
		}
	}
	for name, test := range map[string]struct {
		mirrored bool
		logStart int64
		step     func(s, *share.Partition)
	}{
		"deaths and a re-drive": {step: func(r s, p *share.Partition) {
			rejectUnfinished(t, p)
			redrive(p, 0)
			r.storePages(p, p.DeadChanges())
		}},
		"retention too": {logStart: 10*crashPageSpan + 400, step: func(r s, p *share.Partition) {
			rejectUnfinished(t, p)
			redrive(p, 10*crashPageSpan+400)
			r.storePages(p, p.DeadChanges())
		}},
		"jobs move between pages, as in a repair": {step: func(r s, _ *share.Partition) {
			moved, _ := scatteredDeadJobs(1).Partition(-1)
			r.storePages(moved, append(moved.DeadPages(), share.DeadPage{ID: 0}))
		}},
		"mirror": {mirrored: true, step: func(r s, _ *share.Partition) {
			source, _ := scatteredDeadJobs(1).Partition(-1)
			source.Configure(1, share.Settings{RecordLocks: 2000, DeliveryLimit: 5})
			redrive(source, 0)
			progress := source.Progress()
			progress.Unfinished[0].DueMillis = 5000 // the first re-driven job is parked
			r.copyProgress(progress)
		}},
		"reset": {step: func(r s, _ *share.Partition) {
			r.leave()
			r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: r.id(), Offset: 400}}})
		}},
		"deletion": {step: func(r s, _ *share.Partition) {
			r.leave()
			r.deleteOffsets()
		}},
	} {
		r := newSuccessorRig(t, meta.LevelMax)
		if test.mirrored {
			r.remove()
			r.mirror()
			r.leave()
			r.passFourDays()
			r.copyProgress(scatteredDeadJobs(0))
		} else {
			imported, _ := scatteredDeadJobs(0).Partition(-1)
			r.storePages(imported, imported.DeadPages())
		}
		type jobs struct {
			status     share.Status
			dead       []share.DeadRange
			unfinished share.JobList
		}
		load := func() jobs {
			p := r.loadPartition(t)
			p.Trim(test.logStart)
			return jobs{p.Status(1, crashQueueNext), p.ListDead(0, crashQueueNext).Ranges, p.Progress().Unfinished}
		}
		old, before := load(), len(r.log)
		test.step(r, r.loadPartition(t))
		whole, stateKey := slices.Clone(r.log), string(shareStateKey("workers", r.id(), 0))
		withState := before + 1 + slices.IndexFunc(whole[before:], func(record coord.Record) bool { return string(record.Key) == stateKey })
		r.restart()
		current := load()
		for _, end := range []int{(before + withState) / 2, withState - 1, withState, (withState + len(whole)) / 2} {
			end = batchEnd(whole, end)
			r.log = slices.Clone(whole[:end])
			r.restart()
			want := old
			if end >= withState {
				want = current
			}
			if got := load(); got.status != want.status || !slices.Equal(got.dead, want.dead) || !slices.Equal(got.unfinished, want.unfinished) {
				t.Errorf("%s, after %d of %d records: %+v, want %+v", name, end-before, len(whole)-before, got.status, want.status)
			}
		}
	}
}

package group

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"ringlog/group/coord"
	"ringlog/group/share"
	"ringlog/meta"
)

// parkedJobs returns an ordered share-partition in which the offsets 0 and 2 wait, and 3 follows 0.
func parkedJobs(t *testing.T) *share.Partition {
	p := share.New(0, -1)
	p.KeepWaiting = true
	p.Configure(1e12, share.Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: 4, Ordered: true})
	records := []share.Record{{Offset: 0, Key: 7}, {Offset: 1, Key: 8}, {Offset: 2}, {Offset: 3, Key: 7}}
	p.Acquire(0, &share.Batch{Last: 3, Records: records}, &share.Request{Holder: 1, Records: 10}, nil)
	_, err := p.Acknowledge(1, []share.Ack{{Type: share.Postpone, DelayMillis: 5000}, {First: 2, Last: 2, Type: share.Release, DelayMillis: 9000}})
	wantError(t, "acknowledge", err, nil)
	p.Want(0, 4)
	return p
}

func (r successorRig) storeWaitingJobs(p *share.Partition) *ShareStored {
	s := ShareState{Topic: r.id(), Token: 77, Waiting: p.WaitingChanges()}
	s.Snapshot, s.Sequence = p.Snapshot()
	return r.ask(&StoreShare{GroupID: "workers", States: []ShareState{s}}).(*ShareStored)
}

// unfinished returns what is stored for partition 0, and the number of its pages of waiting jobs.
func (r successorRig) unfinished(topic meta.TopicID) (jobs share.JobList, pages int) {
	stored := r.ask(&ReadShareState{GroupID: "workers", Topic: topic}).(*ShareState)
	if p, err := share.Restore(stored.Snapshot); err == nil {
		p.RestoreWaiting(stored.Waiting)
		jobs = p.Progress().Unfinished
	}
	return jobs, len(stored.Waiting)
}

// The fixture has a page of waiting jobs as key and value, and its snapshot, in hex. It is never rewritten.
func TestWaitingJobsMatchTheFixture(t *testing.T) {
	r, p := newSuccessorRig(t, meta.LevelMax), parkedJobs(t)
	r.storeWaitingJobs(p)
	page := r.log[len(r.log)-2]
	snapshot, _ := p.Snapshot()
	written := fmt.Sprintf("%x %x\n%x\n", page.Key, page.Value, snapshot)
	if fixture, err := os.ReadFile("testdata/share-waiting-v0.hex"); err != nil || string(fixture) != written || !page.WithNext {
		t.Fatalf("the records differ from the fixture (%v):\n%s", err, written)
	}
	r.restart()
	if jobs, _ := r.unfinished(r.id()); fmt.Sprint(jobs) != "[{0 0 0 1000000005000} {1 1 0 0} {2 2 1 1000000009000} {3 3 0 0}]" {
		t.Errorf("after a restart: %v", jobs)
	}
}

func TestWaitingJobsEndWithTheirState(t *testing.T) {
	type s = successorRig
	reset := func(r s) {
		r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: r.id(), Offset: 2}}})
	}
	for name, step := range map[string]func(s){"reset": reset, "offsets deleted": s.deleteOffsets, "queue deleted": s.deleteGroup, "topic deleted": s.remove} {
		r := newSuccessorRig(t, meta.LevelMax)
		key := string(sharePageKey(keyShareWaiting, "workers", sharePartitionID{topic: r.id()}, 0))
		r.storeWaitingJobs(parkedJobs(t))
		r.leave()
		step(r)
		var history []string
		for _, record := range r.log {
			if string(record.Key) == key {
				history = append(history, fmt.Sprint(record.Value != nil))
			}
		}
		if got := strings.Join(history, " "); got != "true false" {
			t.Errorf("%s: the records of the page have values: %s", name, got)
		}
	}
}

// A crash can keep any number of the batches of a step, so only a few records may need to be in one.
func TestRemovalOfManyWaitingJobsSurvivesACrash(t *testing.T) {
	const end = 40_000
	oddJobs := func(first, end int64) share.Progress {
		progress := share.Progress{Next: end}
		for offset := first + 1; offset < end; offset += 2 {
			progress.Unfinished = append(progress.Unfinished, share.Jobs{First: offset, Last: offset, DueMillis: 5000 + offset})
		}
		return progress
	}
	type s = successorRig
	for name, test := range map[string]struct {
		mirrored bool
		step     func(s, *share.Partition)
		want     share.Progress
	}{
		"retention":  {step: func(r s, p *share.Partition) { p.Trim(39_000); r.storeWaitingJobs(p) }, want: oddJobs(39_000, end)},
		"truncation": {step: func(r s, p *share.Partition) { p.Truncate(1000); r.storeWaitingJobs(p) }, want: oddJobs(0, 1000)},
		"mirror":     {mirrored: true, step: func(r s, _ *share.Partition) { r.copyProgress(oddJobs(39_000, end)) }, want: oddJobs(39_000, end)},
		"reset": {step: func(r s, _ *share.Partition) {
			r.leave()
			r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: r.id(), Offset: end}}})
		}},
	} {
		r := newSuccessorRig(t, meta.LevelMax)
		imported, _ := oddJobs(0, end).Partition(-1)
		imported.ParkImported()
		snapshot, _ := imported.Snapshot()
		p, _ := share.Restore(snapshot)
		p.RestoreWaiting(imported.WaitingPages())
		if test.mirrored {
			r.remove()
			r.mirror()
			r.leave()
			r.passFourDays()
			r.copyProgress(oddJobs(0, end))
		} else {
			r.ask(&StoreShare{GroupID: "workers", States: []ShareState{{Topic: r.id(), Token: 77, Snapshot: snapshot, Waiting: p.WaitingPages()}}})
		}
		before := len(r.log)
		test.step(r, p)
		if _, pages := r.unfinished(r.id()); pages > 8 {
			t.Errorf("%s: %d pages are left", name, pages)
		}
		stateKey := string(shareStateKey("workers", r.id(), 0))
		needed := 1 + slices.IndexFunc(r.log[before:], func(record coord.Record) bool { return string(record.Key) == stateKey })
		if needed > 8 || len(r.log)-before < 50 {
			t.Errorf("%s: %d of %d records must be in one batch", name, needed, len(r.log)-before)
		}
		r.log = r.log[:before+needed]
		r.restart()
		if jobs, _ := r.unfinished(r.id()); !slices.Equal(jobs, test.want.Unfinished) {
			t.Errorf("%s: %d unfinished ranges after the crash, want %d", name, len(jobs), len(test.want.Unfinished))
		}
	}
}

func TestMirrorParksWaitingJobsFromItsLevelOn(t *testing.T) {
	for _, level := range []meta.FeatureLevel{meta.FeatureWaitingJobs.Level() - 1, meta.LevelMax} {
		r := newSuccessorRig(t, level)
		r.remove()
		r.mirror()
		r.leave()
		r.passFourDays()
		progress := share.Progress{Next: 2000}
		for offset := int64(0); offset < 2000; offset += 2 {
			progress.Unfinished = append(progress.Unfinished, share.Jobs{First: offset, Last: offset, Failures: 1, DueMillis: 5000 + offset})
		}
		for _, change := range []func(){func() {}, func() { progress.Unfinished[500].Failures++ }, func() { progress.Unfinished = progress.Unfinished[:1] }} {
			change()
			r.copyProgress(progress)
			r.restart()
			jobs, pages := r.unfinished(r.id())
			if !slices.Equal(jobs, progress.Unfinished) || (pages > 0) != (level == meta.LevelMax && len(jobs) > 1) {
				t.Errorf("level %d: %d of %d ranges in %d pages", level, len(jobs), len(progress.Unfinished), pages)
			}
		}
	}
}

func TestMirrorBelowItsLevelKeepsTheSnapshotSmall(t *testing.T) {
	r := newSuccessorRig(t, meta.FeatureWaitingJobs.Level()-1)
	r.remove()
	r.mirror()
	r.leave()
	r.passFourDays()
	progress := share.Progress{Next: 200_000}
	for offset := int64(1); offset < progress.Next; offset += 2 {
		progress.Unfinished = append(progress.Unfinished, share.Jobs{First: offset, Last: offset, Failures: 1, DueMillis: 5000 + offset})
	}
	r.copyProgress(progress)
	if jobs, _ := r.unfinished(r.id()); !slices.Equal(jobs, share.JobList{{First: 1, Last: 199_999}}) {
		t.Errorf("the snapshot has %d bytes and %d ranges", len(r.shareStates().States[0].Snapshot), len(jobs))
	}
	if r.copyProgress(progress).Changed {
		t.Error("the same progress counts as a change")
	}
	r.topics.apply(meta.RaiseLevel{Level: meta.LevelMax})
	r.see(&ImageChanged{Image: r.topics.image})
	r.copyProgress(progress)
	if jobs, _ := r.unfinished(r.id()); !slices.Equal(jobs, progress.Unfinished) {
		t.Errorf("%d ranges after the upgrade", len(jobs))
	}
}

func TestWaitingJobsHaveAShareOfTheGroupsMemory(t *testing.T) {
	r := newSuccessorRig(t, meta.LevelMax)
	r.storeWaitingJobs(parkedJobs(t))
	g := r.machine.group("workers").share
	for limit, want := range map[int64]bool{0: false, 1 << 20: false, waitingJobsShare * int64(g.waiting.bytes): true} {
		var c call
		c.memory.MaxBytes = limit
		if g.waitingFull(c) != want {
			t.Errorf("with a limit of %d bytes, full is not %t", limit, want)
		}
	}
}

func TestWaitingJobsOfManyQueuesLeaveMemoryForOtherGroups(t *testing.T) {
	r := newSuccessorRig(t, meta.LevelMax)
	r.storeWaitingJobs(parkedJobs(t))
	g := r.machine.group("workers").share
	own := int64(g.waiting.bytes)
	for name, test := range map[string]struct {
		memory     coord.Memory
		full, want bool
	}{
		"overdue offsets fill it":       {memory: coord.Memory{HeldBytes: 100 * own, NeededBytes: 70 * own, MaxBytes: 100 * own}},
		"it is scarce":                  {memory: coord.Memory{HeldBytes: 80 * own, NeededBytes: 80 * own, MaxBytes: 100 * own}, want: true},
		"it is scarce, for a small one": {memory: coord.Memory{HeldBytes: 800 * own, NeededBytes: 800 * own, MaxBytes: 1000 * own}},
		"it is full":                    {memory: coord.Memory{HeldBytes: 1000 * own, NeededBytes: 1000 * own, MaxBytes: 1000 * own}, full: true, want: true},
	} {
		if got := g.waitingFull(call{memory: test.memory, full: test.full}); got != test.want {
			t.Errorf("%s: parking stops: %t", name, got)
		}
	}
}

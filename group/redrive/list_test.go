package redrive

import (
	"context"
	"math"
	"slices"
	"testing"

	"ringlog/group/share"
)

var onlyPartition = []SourcePartition{{Topic: "t", TopicID: "id"}}

// DeadJobs implements Keeper, in short parts.
func (w *world) DeadJobs(_ context.Context, _ string, _ int32, from int64) (share.DeadList, bool, error) {
	w.queue.Trim(w.logStart)
	list := w.queue.ListDead(from, 50)
	list.Start = w.logStart
	return list, false, nil
}

// newListingWorld is at feature level 7, and has rejected the jobs that are multiples of step.
func newListingWorld(t *testing.T, jobs, step int64) *world {
	w := &world{T: t, queue: share.New(0, -1), jobs: jobs, accepted: map[int64]int{}, recordLocks: 1e6}
	w.queue.CompleteDeadList()
	w.failOver()
	w.work(func(job int64) bool { return job%step != 0 })
	return w
}

// runBoth does what the command does.
func (w *world) runBoth(job Job, want Tally) *Job {
	w.Helper()
	err := job.Run(w.Context(), w)
	if err == nil {
		err = job.RunKept(w.Context(), w, onlyPartition, nil)
	}
	if err != nil || job.Tally != want {
		w.Fatalf("%+v, %v; want %+v", job.Tally, err, want)
	}
	return &job
}

func (w *world) wantDead(dead, unlisted, removed int64) {
	w.Helper()
	if s := w.queue.Status(0, 0); s.Dead != dead || s.DeadUnlisted != unlisted || s.DeadRemoved != removed {
		w.Fatalf("%+v, want %d dead, %d of them unlisted, and %d removed", s, dead, unlisted, removed)
	}
}

func TestLettersRepeatNoJobWithoutPositionOrMarks(t *testing.T) {
	const jobs = 5000 // more than the marks
	w := newListingWorld(t, jobs, 1)
	job := bulk()
	if err := job.RunKept(t.Context(), w, onlyPartition, nil); err != nil || job.Redriven != jobs {
		t.Fatalf("%+v, %v", job.Tally, err)
	}
	w.work(always)
	w.runBoth(bulk(), Tally{Duplicates: jobs})
	w.finish()
}

func TestListHasTheJobsWhoseLettersAreGone(t *testing.T) {
	w := newListingWorld(t, 10, 2)
	w.lettersStart = 3
	if dry := w.runBoth(Job{Group: "g"}, Tally{Redriven: 5}); len(dry.DeadJobs) != 5 {
		t.Errorf("the dry run lists %+v", dry.DeadJobs)
	}
	w.runBoth(bulk(), Tally{Redriven: 5})
	w.wantDead(0, 0, 0)
	w.finish()
}

func TestJobThatDiesDuringARunIsLeftForTheNext(t *testing.T) {
	w := newListingWorld(t, 3, 1)
	w.after = func() error { w.work(func(int64) bool { return false }); return nil }
	job := w.runBoth(bulk(), Tally{Redriven: 3})
	if want := []JobRange{{"t", 0, 0, 2}}; !slices.Equal(job.Ran(), want) {
		t.Errorf("%+v ran, want %+v", job.Ran(), want)
	}
	w.wantDead(3, 0, 0)
}

func TestLettersKeepAMixedRangeFromRepeatingJobs(t *testing.T) {
	w := newListingWorld(t, 3000, 3)
	w.queue.LimitDead(1)
	w.failOver()
	w.wantDead(1000, 0, 0)
	w.runBoth(Job{Group: "g"}, Tally{Redriven: 1000})
	w.runBoth(bulk(), Tally{Redriven: 1000})
	w.wantDead(0, 0, 0)
	w.finish()
}

func TestResultsOfAPartialRedrive(t *testing.T) {
	w := newListingWorld(t, 10, 2)
	w.logStart, w.recordLocks = 1, 2
	w.failOver()
	selection, _ := ParseSelection([]string{"t:0:0", "t:0:2", "t:0:3", "t:0:4", "t:0:6"})
	job := Job{Group: "g", Execute: true}
	if err := job.RunKept(t.Context(), w, onlyPartition, selection); err == nil {
		t.Fatal("the queue has room for only two")
	}
	want := []share.Outcome{share.OutcomeRemoved, share.OutcomeRedriven, share.OutcomeNotDead, share.OutcomeRedriven, share.OutcomeNotReached}
	for i, result := range job.Results(selection) {
		if result.Outcome != want[i] {
			t.Errorf("%+v, want %s", result, want[i])
		}
	}
	w.wantDead(2, 0, 1)
}

func TestEarlierLettersJoinTheList(t *testing.T) {
	const jobs = 6000
	w := newWorld(t, jobs)
	first := bulk()
	first.Ranges = map[int32]Range{0: {0, 100}}
	w.run(first, Tally{Redriven: 100})
	w.run(selection(700), Tally{Redriven: 1})
	w.work(always)
	w.addLetter(900) // a failover has duplicated it
	w.logStart = 110
	w.queue.CompleteDeadList()
	w.wantDead(jobs-101, jobs-101, 0)

	adopt := func() error { return Adopt(t.Context(), w, "g", "dlq", onlyPartition) }
	w.savingFails, w.after = true, func() error { return errLost }
	if adopt() == nil {
		t.Fatal("the error was not returned")
	}
	w.savingFails = false
	w.failOver()
	if err := adopt(); err != nil {
		t.Fatal(err)
	}
	w.failOver()
	w.wantDead(jobs-111, 0, 10)
	want := []share.DeadRange{{First: 110, Last: 699, Attempts: 1, Cause: "rejected"}, {First: 701, Last: jobs - 1, Attempts: 1, Cause: "rejected"}}
	if got := w.queue.ListDead(0, math.MaxInt).Ranges; !slices.Equal(got, want) || w.position != 100 {
		t.Errorf("%+v at position %d", got, w.position)
	}

	job := bulk()
	if err := job.RunKept(t.Context(), w, onlyPartition, nil); err != nil {
		t.Fatal(err)
	}
	w.work(always)
	job = bulk()
	job.SkipExpired = true
	w.runBoth(job, Tally{Expired: 10, Duplicates: jobs - 109})
}

func TestLettersOfAnotherTopicStayValidAfterTheAdoption(t *testing.T) {
	w := newWorld(t, 3)
	w.queue.CompleteDeadList()
	if err := Adopt(t.Context(), w, "g", "", onlyPartition); err != nil {
		t.Fatal(err)
	}
	w.wantDead(0, 0, 0)
	w.finish()
}

// Release 0.9.0 counts a job even after retention has removed both its record and its letter.
func TestAdoptedJobsAreNotRepeatedAfterRetention(t *testing.T) {
	const removed, dead = 10, 5000 // more than the marks
	w := newWorld(t, removed+dead)
	w.logStart, w.lettersStart = removed, removed
	w.jobs += 100 // these are accepted
	w.work(always)
	w.queue.CompleteDeadList()
	if err := Adopt(t.Context(), w, "g", "dlq", onlyPartition); err != nil {
		t.Fatal(err)
	}
	if job := bulk(); job.RunKept(t.Context(), w, onlyPartition, nil) != nil || job.Redriven != dead {
		t.Fatalf("%+v", job.Tally)
	}
	w.work(always)
	w.runBoth(bulk(), Tally{Duplicates: dead})
}

func TestLettersOfAnEarlierTopicStayValidAfterARepeatedAdoption(t *testing.T) {
	w := newWorld(t, 3)
	w.queue.CompleteDeadList()
	w.lettersStart = 2 // the current topic has only the last letter
	for range 2 {
		if err := Adopt(t.Context(), w, "g", "dlq", onlyPartition); err != nil {
			t.Fatal(err)
		}
		w.failOver()
	}
	w.lettersStart = 0
	job := bulk()
	job.EarlierTopic = true
	first, _ := ParseSelection([]string{"t:0:0"})
	if err := job.RunKept(t.Context(), w, onlyPartition, first); err != nil || len(job.Undecided(first)) != 1 {
		t.Errorf("the list has judged a job of the earlier topic: %v", err)
	}
	w.run(job, Tally{Redriven: 3})
}

func (w *world) reset(offset int64) {
	snapshot, _ := w.queue.Snapshot()
	marks, dead := w.queue.Marks(), w.queue.DeadPages()
	w.queue = share.Reset(offset, -1, marks, dead)
	w.queue.MarkReset(snapshot, marks, dead, true)
	w.failOver()
}

func TestCopiesAfterAReset(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(*world)
		copies    []int64
	}{
		"succeeded":      {func(w *world) { w.work(always) }, []int64{0}},
		"one dies again": {func(w *world) { w.work(func(job int64) bool { return job != 2 }) }, []int64{0, 2}},
		"never ran":      {func(*world) {}, []int64{0, 1, 2, 3}},
		"skipped":        {func(w *world) { w.reset(3); w.work(always) }, []int64{0, 1, 2}},
		"second reset":   {func(w *world) { w.work(always); w.reset(4) }, []int64{0}},
		"compacted away": {func(w *world) {
			w.queue.Acquire(0, &share.Batch{First: 3, Last: 3}, &share.Request{Holder: 2, Records: 1}, nil)
			if _, err := w.queue.Acknowledge(2, []share.Ack{{First: 3, Last: 3, Type: share.Accept}}); err != nil {
				w.Fatal(err)
			}
		}, []int64{0, 1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newListingWorld(t, 4, 1)
			w.reset(1)
			test.meanwhile(w)
			w.logStart, w.republish = 4, true
			if job := bulk(); job.Run(t.Context(), w) != nil || !slices.Equal(w.copies, test.copies) {
				t.Errorf("republished %v, want %v", w.copies, test.copies)
			}
		})
	}
}

func TestCopiesAreProducedInBatches(t *testing.T) {
	const jobs = 2 * PageLetters
	w := newListingWorld(t, jobs, 1)
	w.logStart, w.republish = jobs, true
	w.copyFails = func(l Letter) bool { return l.Offset == 10 }
	if job := bulk(); job.Run(t.Context(), w) == nil || job.Republished != 10 || w.position != 10 {
		t.Fatalf("%+v at position %d, want a failure after 10", job.Tally, w.position)
	}
	w.copyFails = nil
	if w.run(bulk(), Tally{Republished: jobs - 10}); len(w.copies) != jobs || w.batches != 3 {
		t.Errorf("%d copies in %d batches", len(w.copies), w.batches)
	}
}

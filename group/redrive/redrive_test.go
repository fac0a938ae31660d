package redrive

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/group/share"
)

// world is a queue of one partition with the real state machine, and its dead-letter topic.
type world struct {
	*testing.T
	queue          *share.Partition
	jobs, logStart int64
	letters        []Letter
	lettersStart   int64
	compacted      func(Letter) bool
	position       int64
	last           string // Position.Last
	now, committed int64
	accepted       map[int64]int // how often each job has succeeded
	copies         []int64
	batches        int // of copies
	copyFails      func(Letter) bool
	republish      bool
	before, after  func() error // around a request to the queue
	savingFails    bool
	oldBroker      bool
	recordLocks    int64
}

var errLost = errors.New("the response was lost")

// newWorld starts with all jobs dead.
func newWorld(t *testing.T, jobs int64) *world {
	w := &world{T: t, queue: share.New(0, -1), jobs: jobs, accepted: map[int64]int{}, recordLocks: 1e6}
	w.failOver()
	w.work(func(int64) bool { return false })
	return w
}

// failOver keeps only what is stored.
func (w *world) failOver() {
	snapshot, _ := w.queue.Snapshot()
	restored, err := share.Restore(snapshot)
	if err != nil {
		w.Fatal(err)
	}
	restored.RestoreMarks(w.queue.Marks())
	if err := restored.RestoreDead(w.queue.DeadPages()); err != nil {
		w.Fatal(err)
	}
	restored.Configure(1, share.Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: w.recordLocks, DeadLetters: true})
	w.queue = restored
}

// work accepts or rejects every available job.
func (w *world) work(succeeds func(job int64) bool) {
	w.queue.Commit(w.queue.Touch())
	taken, _ := w.queue.Acquire(0, &share.Batch{Last: w.jobs - 1}, &share.Request{Holder: 1, Records: w.jobs}, nil)
	var acks []share.Ack
	for _, span := range taken {
		for job := span.First; job <= span.Last; job++ {
			kind := share.Reject
			if succeeds(job) {
				kind = share.Accept
				w.accepted[job]++
			}
			acks = append(acks, share.Ack{First: job, Last: job, Type: kind})
		}
	}
	if _, err := w.queue.Acknowledge(1, acks); err != nil {
		w.Fatal(err)
	}
	w.queue.Commit(w.queue.Touch())
	dead := w.queue.Letters(int(w.jobs))
	for _, l := range dead {
		w.addLetter(l.Offset)
	}
	w.queue.Archived(dead)
}

func (w *world) addLetter(job int64) {
	w.now++
	w.letters = append(w.letters, Letter{Offset: int64(len(w.letters)), Millis: w.now, Source: share.Source{Group: "g", Topic: "t", Offset: job},
		Death: share.Letter{Offset: job, Count: 1, Cause: share.Rejected}})
}

func always(int64) bool { return true }

func (w *world) Logs(context.Context) (map[int32]Range, error) {
	return map[int32]Range{0: {w.lettersStart, int64(len(w.letters))}}, nil
}

func (w *world) Read(_ context.Context, _ int32, from int64) ([]Letter, int64, error) {
	page := slices.Clone(w.letters[from:min(int(from)+PageLetters, len(w.letters))])
	for i := range page {
		if w.republish {
			page[i].Copy = true
		}
	}
	next := from + int64(len(page))
	if w.compacted != nil {
		page = slices.DeleteFunc(page, w.compacted)
	}
	return page, next, nil
}

func (w *world) Republish(_ context.Context, letters []Letter) (int, error) {
	w.batches++
	for i, l := range letters {
		if w.copyFails != nil && w.copyFails(l) {
			return i, errLost
		}
		w.copies = append(w.copies, l.Source.Offset)
	}
	return len(letters), nil
}

func (w *world) Positions(context.Context) (map[int32]Position, error) {
	return map[int32]Position{0: {w.position, w.last, w.committed}}, nil
}

func (w *world) SavePosition(_ context.Context, _ int32, p Position) error {
	if w.savingFails {
		return errLost
	}
	w.position, w.last, w.committed = p.Next, p.Last, w.now
	return nil
}

func (w *world) Source(context.Context, string, int32) (string, int64, error) {
	return "id", w.logStart, nil
}

func (w *world) Revive(_ context.Context, _ string, _ int32, r share.Redrive) (result share.Redriven, retry bool, err error) {
	once := func(hook *func() error) error {
		f := *hook
		if *hook = nil; f == nil {
			return nil
		}
		return f()
	}
	if w.oldBroker {
		r = share.Redrive{Offsets: r.Offsets}
	}
	if err = once(&w.before); err == nil {
		result, _ = w.queue.Redrive(r, w.logStart, w.jobs)
		err = once(&w.after)
	}
	if err != nil {
		return share.Redriven{}, !w.savingFails, err
	}
	return result, false, nil
}

func bulk() Job { return Job{Group: "g", Execute: true, Patience: time.Second} }

func selection(jobs ...int64) Job {
	job := bulk()
	job.Selects = func(s share.Source) bool { return slices.Contains(jobs, s.Offset) }
	return job
}

func (w *world) run(job Job, want Tally) {
	w.Helper()
	if err := job.Run(w.Context(), w); err != nil || job.Tally != want {
		w.Fatalf("%+v, %v; want %+v", job.Tally, err, want)
	}
}

// finish re-drives what is left, after which every job must have succeeded exactly once.
func (w *world) finish() {
	w.Helper()
	w.before, w.after, w.savingFails = nil, nil, false
	w.work(always)
	if job := bulk(); job.Run(w.Context(), w) != nil {
		w.Fatal("the last re-drive failed")
	}
	w.work(always)
	for job := range w.jobs {
		if w.accepted[job] != 1 {
			w.Fatalf("job %d succeeded %d times", job, w.accepted[job])
		}
	}
}

func TestEveryJobSucceedsOnce(t *testing.T) {
	const jobs = 3 * share.RecentMarksMax
	for name, scenario := range map[string]func(*world){
		"selection out of order, then bulk": func(w *world) {
			w.run(selection(7, jobs-1), Tally{Redriven: 2})
			w.work(always)
			w.failOver()
			dry := bulk()
			dry.Execute = false
			w.run(dry, Tally{Redriven: jobs - 2, Duplicates: 2})
			w.run(bulk(), Tally{Redriven: jobs - 2, Duplicates: 2})
		},
		"selection within a page of the list": func(w *world) {
			job := selection(jobs - 1)
			job.Ranges = map[int32]Range{0: {jobs - 1, jobs}}
			w.run(job, Tally{Redriven: 1})
		},
		"selection in order moves the position": func(w *world) {
			if w.run(selection(0, 1, 3), Tally{Redriven: 3}); w.position != 2 {
				w.Errorf("position %d", w.position)
			}
		},
		"selection that may not move the position": func(w *world) {
			job := selection(0, 1)
			job.KeepPosition, w.savingFails = true, true
			w.run(job, Tally{Redriven: 2})
		},
		"bulk, then selection": func(w *world) {
			w.run(bulk(), Tally{Redriven: jobs})
			w.work(always)
			w.run(selection(0, jobs-1), Tally{})
		},
		"selection twice": func(w *world) {
			w.run(selection(7), Tally{Redriven: 1})
			w.work(always)
			w.run(selection(7), Tally{Duplicates: 1})
		},
		"selected job dies again": func(w *world) {
			w.run(selection(7), Tally{Redriven: 1})
			w.work(func(int64) bool { return false })
			w.run(bulk(), Tally{Redriven: jobs, Duplicates: 1})
		},
		"second letter after a failover": func(w *world) {
			w.addLetter(0)
			w.run(selection(1), Tally{Redriven: 1})
			w.run(bulk(), Tally{Redriven: jobs - 1, Duplicates: 2})
		},
		"lost response": func(w *world) {
			w.after = func() error { w.work(always); w.failOver(); return errLost }
			w.run(bulk(), Tally{Redriven: jobs})
		},
		"lost response with --from": func(w *world) {
			job := bulk()
			job.Again, w.after = true, func() error { w.work(always); w.failOver(); return errLost }
			w.run(job, Tally{Redriven: jobs})
		},
		"lost response, and another run moves the position": func(w *world) {
			w.after = func() error { w.run(selection(0), Tally{Duplicates: 1}); return errLost }
			w.run(bulk(), Tally{Redriven: jobs - PageLetters, Duplicates: PageLetters})
		},
		"killed before the position is saved": func(w *world) {
			w.after = func() error { w.savingFails = true; return errLost }
			if job := bulk(); job.Run(w.Context(), w) == nil {
				w.Error("a failed run reports success")
			}
			w.failOver()
		},
		"overtaken by a concurrent run": func(w *world) {
			w.before = func() error { w.run(bulk(), Tally{Redriven: jobs}); w.work(always); return errLost }
			w.run(bulk(), Tally{Duplicates: jobs})
		},
		"a slow run does not take the position back": func(w *world) {
			w.after = func() error {
				w.run(bulk(), Tally{Redriven: jobs - PageLetters, Duplicates: PageLetters})
				w.work(always)
				return nil
			}
			w.run(bulk(), Tally{Redriven: PageLetters, Duplicates: jobs - PageLetters})
		},
		"full queue": func(w *world) {
			w.recordLocks = 10
			w.failOver()
			if job := bulk(); !errors.Is(job.Run(w.Context(), w), ErrQueueFull) || w.position != 10 {
				w.Errorf("position %d", w.position)
			}
			w.recordLocks = jobs
			w.failOver()
		},
		"progress of an older command": func(w *world) {
			w.queue.Redrive(share.Redrive{Offsets: []int64{0, 1}}, 0, jobs)
			w.work(always)
			w.queue.RestoreMarks([]byte{0, 0}) // an older broker keeps none
			w.position, w.committed = 2, w.now
			w.run(selection(1), Tally{})
		},
		"older broker": func(w *world) {
			w.oldBroker = true
			dry := bulk()
			dry.Execute = false
			w.run(dry, Tally{Redriven: jobs})
			if w.work(always); len(w.accepted) > 0 {
				w.Error("a dry run has re-driven")
			}
			w.run(selection(0), Tally{Redriven: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, jobs)
				scenario(w)
				w.finish()
			})
		})
	}
}

func TestRandomRedrivesNeitherRepeatNorSkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(300) {
			random, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t, 12)
			var step func(depth int) error
			step = func(depth int) error {
				job := bulk()
				switch random.IntN(6) {
				case 0:
					w.failOver()
					return errLost
				case 1, 2:
					w.work(func(int64) bool { return random.IntN(3) == 0 })
					return nil
				case 3, 4:
					job = selection(random.Int64N(w.jobs), random.Int64N(w.jobs))
				}
				if depth < 3 {
					nested := func() error { return errors.Join(step(depth+1), step(depth+1)) }
					w.before, w.after = nested, nested
				}
				w.savingFails = random.IntN(4) == 0
				return job.Run(t.Context(), w)
			}
			for range 8 {
				_ = step(0) // failures are part of the scenario
			}
			w.finish()
		}
	})
}

func TestExpiredSources(t *testing.T) {
	w := newWorld(t, 4)
	w.run(selection(1), Tally{Redriven: 1})
	w.work(always)
	w.run(selection(2), Tally{Redriven: 1}) // and no worker comes in time
	w.logStart = 3
	w.run(selection(0), Tally{Expired: 1})
	if job := bulk(); !errors.Is(job.Run(t.Context(), w), ErrExpired) || w.position != 0 {
		t.Fatalf("an expired letter was passed: position %d", w.position)
	}
	w.republish = true
	if w.run(bulk(), Tally{Redriven: 1, Republished: 2, Duplicates: 1}); !slices.Equal(w.copies, []int64{0, 2}) {
		t.Errorf("republished %v", w.copies)
	}
}

func TestAgainIgnoresPositionAndMarks(t *testing.T) {
	w := newWorld(t, 2)
	w.finish()
	for _, job := range []Job{selection(0, 1), bulk()} {
		job.Again = true
		w.run(job, Tally{Redriven: 2})
		w.work(always)
	}
	if !maps.Equal(w.accepted, map[int64]int{0: 3, 1: 3}) || w.position != 2 {
		t.Errorf("accepted %v, position %d", w.accepted, w.position)
	}
}

func TestPositionBeyondTheLogIsAnError(t *testing.T) {
	w := newWorld(t, 2)
	w.position = 3
	if job := bulk(); !errors.Is(job.Run(t.Context(), w), ErrPosition) {
		t.Error("the letters below the position are skipped silently")
	}
}

func TestFromRepairsThePositionOfAnEmptyLog(t *testing.T) {
	w := newWorld(t, 2)
	letters := w.letters
	w.letters, w.position = nil, 1 // as on a restored disk
	job := bulk()
	job.Again = true
	w.run(job, Tally{})
	w.letters = letters
	w.finish()
}

func TestFromWithoutLettersKeepsAValidPosition(t *testing.T) {
	w := newWorld(t, 2)
	job := bulk()
	job.Again, job.Ranges = true, map[int32]Range{0: {2, 2}}
	w.run(job, Tally{})
	w.finish()
}

func TestSourceBeyondTheEndOfItsLogIsNotPassedOver(t *testing.T) {
	w := newWorld(t, 3)
	w.jobs = 2 // as on a restored disk
	w.queue.Truncate(w.jobs)
	if job := bulk(); !errors.Is(job.Run(t.Context(), w), ErrExpired) || w.position != 2 {
		t.Fatalf("%+v at position %d, want an expired source at 2", job.Tally, w.position)
	}
	w.republish = true
	w.run(bulk(), Tally{Republished: 1})
}

// regrownWorld has lost the letters of jobs 0 and 1 after their re-drive. Those of jobs 2 and 3 have their offsets.
func regrownWorld(t *testing.T) *world {
	w := newWorld(t, 4)
	w.letters = w.letters[:2]
	w.run(bulk(), Tally{Redriven: 2})
	w.letters = nil
	w.addLetter(2)
	w.addLetter(3)
	return w
}

func TestPositionAfterAnotherLetterIsAnError(t *testing.T) {
	w, dry, from := regrownWorld(t), bulk(), bulk()
	dry.Execute, from.Again = false, true
	for _, job := range []Job{bulk(), dry, selection(3)} {
		if err := job.Run(t.Context(), w); !errors.Is(err, ErrPosition) {
			t.Errorf("%+v, %v: the new letters are skipped silently", job.Tally, err)
		}
	}
	w.run(from, Tally{Redriven: 2})
	w.finish()

	w, from.Tally, from.Ranges = regrownWorld(t), Tally{}, map[int32]Range{0: {2, 2}}
	w.run(from, Tally{}) // --from end gives them up
	w.run(bulk(), Tally{})
	w.letters[1].Millis++
	if job := bulk(); !errors.Is(job.Run(t.Context(), w), ErrPosition) {
		t.Error("the position from --from identifies no letter")
	}
}

func TestPositionWithoutItsLetterIsCheckedByTime(t *testing.T) {
	for name, change := range map[string]func(*world){
		"release 6d14751": func(w *world) { w.last = "" },
		"moved by a tool": func(w *world) { w.last = w.letters[0].after().Last },
		"compaction":      func(w *world) { w.compacted = func(l Letter) bool { return l.Offset == 1 } },
		"saved late":      func(w *world) { w.compacted, w.committed = func(l Letter) bool { return l.Offset == 1 }, w.now },
		"foreign record":  func(w *world) { w.last, w.letters[1] = "", Letter{Offset: 1, Millis: 1} },
	} {
		t.Run(name, func(t *testing.T) {
			w := regrownWorld(t)
			change(w)
			if job := bulk(); !errors.Is(job.Run(t.Context(), w), ErrPosition) {
				t.Error("the new letters are skipped silently")
			}

			w = newWorld(t, 2)
			w.run(bulk(), Tally{Redriven: 2})
			w.work(func(job int64) bool { return job == 0 })
			change(w)
			w.run(bulk(), Tally{Redriven: 1}) // an intact log is not rejected
		})
	}
}

func TestPositionAtTheLogStartSkipsNothing(t *testing.T) {
	w := regrownWorld(t)
	w.addLetter(3)
	w.lettersStart = 2
	w.run(bulk(), Tally{Redriven: 1})
}

func TestLogThatLosesItsEndDuringARun(t *testing.T) {
	w := newWorld(t, 2*PageLetters)
	w.after = func() error {
		w.letters = w.letters[:PageLetters-1]
		for job := range int64(PageLetters + 1) {
			w.addLetter(PageLetters + job%PageLetters)
		}
		return nil
	}
	for range 2 {
		if job := bulk(); !errors.Is(job.Run(t.Context(), w), ErrPosition) || w.position != PageLetters {
			t.Fatalf("position %d: the new letter before the second page is skipped silently", w.position)
		}
	}
}

// truncatedWorld loses its letters between the check of the position and the first read of a run.
type truncatedWorld struct{ *world }

func (w truncatedWorld) Read(ctx context.Context, partition int32, from int64) ([]Letter, int64, error) {
	if from == w.position {
		w.letters[from-1].Millis = w.now + 1
	}
	return w.world.Read(ctx, partition, from)
}

func TestLogThatLosesItsEndBeforeTheFirstRead(t *testing.T) {
	w := newWorld(t, 2)
	w.run(selection(0), Tally{Redriven: 1})
	if job := bulk(); !errors.Is(job.Run(t.Context(), truncatedWorld{w}), ErrPosition) {
		t.Error("the new letter is skipped silently")
	}
}

func TestOlderBrokerLeavesLettersUnverified(t *testing.T) {
	w, job := newWorld(t, 3), bulk()
	w.oldBroker, w.position, w.letters[1].Source.Checksum, w.letters[2].Source.Checksum = true, 1, 7, 7
	if err := job.Run(t.Context(), w); err != nil || job.Unverified != 3 {
		t.Errorf("%d unverified, %v; want one before the position and two after it", job.Unverified, err)
	}
}

func TestLettersWithoutIdentityAreReported(t *testing.T) {
	w, job := newWorld(t, 3), bulk()
	w.logStart, job.SkipExpired = 1, true
	if err := job.Run(t.Context(), w); err != nil || job.Unverified != 2 {
		t.Errorf("%d unverified, %v; want 2", job.Unverified, err)
	}
}

// laggingWorld is a new leader that does not serve the last letters yet.
type laggingWorld struct{ *world }

func (laggingWorld) Read(_ context.Context, _ int32, from int64) ([]Letter, int64, error) {
	return nil, from, nil
}

func TestEmptyReadDoesNotConfirmThePosition(t *testing.T) {
	if job := bulk(); job.Run(t.Context(), laggingWorld{regrownWorld(t)}) == nil {
		t.Error("the new letters are skipped silently")
	}
}

func TestPositionFormat(t *testing.T) {
	if got := (Letter{Offset: 6, Millis: 99, Source: share.Source{Partition: 2, Offset: 40, Checksum: 0xabc}}).after(); got != (Position{Next: 7, Last: "7:99:2:40:abc"}) {
		t.Errorf("%+v would not match the stored positions", got)
	}
}

// orphanedWorld has lost its source topic.
type orphanedWorld struct{ *world }

func (orphanedWorld) Source(context.Context, string, int32) (string, int64, error) { return "", 0, nil }

func TestUnconfirmedCopiesNeedConsent(t *testing.T) {
	w := newWorld(t, 2)
	w.republish = true
	for _, skip := range []bool{false, true} {
		job := bulk()
		job.SkipExpired = skip
		if err := job.Run(t.Context(), orphanedWorld{w}); !errors.Is(err, ErrUnconfirmed) || len(w.copies) > 0 || w.position != 0 {
			t.Fatalf("%v; republished %v, position %d", err, w.copies, w.position)
		}
	}
	job := bulk()
	job.AllowUnconfirmed = true
	if err := job.Run(t.Context(), orphanedWorld{w}); err != nil || job.Unconfirmed != 2 || !slices.Equal(w.copies, []int64{0, 1}) {
		t.Errorf("%v; republished %v, %d unconfirmed", err, w.copies, job.Unconfirmed)
	}
}

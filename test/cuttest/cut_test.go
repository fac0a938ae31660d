package cuttest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/backend"
	"ringlog/engine/disk/uring"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/testenv"
)

var seedFlag = flag.Uint64("seed", testenv.Seed(), "seed of loads, aims and damage; 0 draws one")

func TestMain(m *testing.M) {
	loopfs.Isolate()
	os.Exit(m.Run())
}

// TestCutWithJournal and its twin check the contract of docs/applications/durability.md against power cuts, on the kernel's own
// file systems. Scenarios 1, 3, 4, 5, 7, 9, 11, 16, 17 and 35 of test/README.md.
func TestCutWithJournal(t *testing.T) { testCuts(t, 1<<20) }

func TestCutWithoutJournal(t *testing.T) { testCuts(t, 0) }

const (
	users = 4
	// nestedMax is how often in a row a recovery is cut (scenario 16).
	nestedMax = 5
)

func testCuts(t *testing.T, journalBytes int64) {
	loopfs.RunCuts(t, *seedFlag, func(t *testing.T, fs *loopfs.Disk) {
		s := newStory(t, fs)
		s.journalBytes = journalBytes
		if err := s.tell(fs.MoreCuts); err != nil {
			t.Fatalf("after %d cuts (%s): %v", s.cuts, s.tally(), err)
		}
		t.Logf("cuts after: %s; %s; %d moves between shards", s.tally(), &s.counts, s.moves)
	})
}

// TestALyingDiskIsFound: cuts that no missing sync could fail would show
// nothing. The disk claims to have done one kind of sync and does none. (On ext4
// a missing fdatasync is seldom seen: whatever else commits the journal makes up
// for it.)
func TestALyingDiskIsFound(t *testing.T) {
	loopfs.SkipUnlessCutsRun(t)
	for _, of := range []struct {
		kind loopfs.Kind
		lie  disk.Kind
	}{{loopfs.Ext4, disk.SyncDirectory}, {loopfs.XFS, disk.SyncDirectory}, {loopfs.XFS, disk.Flush}} {
		t.Run(fmt.Sprintf("%s %s", of.kind, of.lie), func(t *testing.T) {
			t.Parallel()
			s := newStory(t, loopfs.NewDisk(t, loopfs.Hardware{Kind: of.kind}, 1<<30, 1))
			s.lie = of.lie
			err := s.tell(func() bool { return s.cuts < liesMax && !t.Failed() })
			if err == nil {
				t.Fatalf("%d cuts found nothing: %s", s.cuts, s.tally())
			}
			t.Logf("after %d cuts: %v", s.cuts, err)
		})
	}
}

// liesMax is how many cuts may fail to notice a lie.
const liesMax = 300

// story is one file system's way through many cuts.
type story struct {
	*testing.T
	fs    *loopfs.Disk
	mode  string
	dice  *rand.Rand
	lie   disk.Kind // what the disk only claims to do; 0 is nothing
	users []*user
	run   *run // the present one
	found map[engine.LogID]contents

	journalBytes int64
	lives, cuts  int
	runs         int
	moves        int64 // of logs between shards
	reasons      map[string]int
	counts       counts
}

func newStory(t *testing.T, fs *loopfs.Disk) *story {
	s := &story{T: t, fs: fs, mode: backend.Uring, dice: fs.Random, reasons: map[string]int{}}
	if err := uring.Probe(); err != nil {
		s.mode = backend.Portable
		t.Logf("this kernel or container grants no io_uring, so the power is cut under the portable disk: %v", err)
	}
	for i := range users {
		s.users = append(s.users, &user{number: int32(i + 1), dice: rand.New(rand.NewPCG(s.dice.Uint64(), 0)), counts: &s.counts})
	}
	t.Cleanup(func() { // of a story that ended badly: nothing may be open when its file system goes
		if s.run != nil {
			s.run.disarm()
			s.run.end()
		}
	})
	return s
}

// tell goes through cuts while there are more. The error is a broken promise.
func (s *story) tell(more func() bool) error {
	if err := s.start(aim{}); err != nil {
		return err
	}
	for more() {
		for _, chapter := range []func() error{s.live, s.recover, s.again, s.retry} {
			if err := chapter(); err != nil {
				return err
			}
		}
	}
	s.end()
	return nil
}

// start starts an engine. Nothing may go wrong, because a cut causes no error.
func (s *story) start(a aim) error {
	r, err := s.newRun(a)
	s.run = r
	if err != nil {
		return fmt.Errorf("the engine does not start: %w", err)
	}
	return nil
}

// live restarts the engine with an aim, lets users work until the power is cut,
// and mounts again.
func (s *story) live() error {
	s.end()
	a := drawAim(s.lives, s.dice)
	s.lives++
	if err := s.start(a); err != nil {
		return err
	}
	errs := make([]error, len(s.users))
	var work sync.WaitGroup
	for i, u := range s.users {
		u.run, u.flight, u.log = s.run, nil, nil
		work.Go(func() {
			if errs[i] = u.reopen(); errs[i] == nil {
				errs[i] = u.work()
			}
		})
	}
	work.Wait()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("in a life that was to be cut after %s: %w", a, err)
	}
	s.dark(a.name)
	return nil
}

// dark ends a run whose power is cut, and mounts the file system again.
func (s *story) dark(reason string) {
	s.Helper()
	<-s.run.cut
	s.end()
	s.cuts++
	s.reasons[reason]++
	s.fs.PowerOn()
}

func (s *story) end() {
	s.Helper()
	if r := s.run; r != nil {
		s.run = nil
		r.end()
	}
}

// reopen opens the user's log to work on with it.
func (u *user) reopen() error {
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	for _, l := range u.ledgers {
		if l.Deleted == Done {
			continue
		}
		log, err := u.engine.Open(ctx, spec(l, true))
		if err != nil {
			return err
		}
		u.log = log
		if err := u.engine.Lead(ctx, l.ID, u.nextEpoch()); err != nil {
			return err
		}
	}
	return nil
}

// nextEpoch is above every epoch that any start led under.
func (u *user) nextEpoch() int32 {
	u.epoch++
	return u.epoch
}

// recover starts the engine on what the cut left, which may be cut too, and
// compares all that it finds with the ledgers.
func (s *story) recover() error {
	for nested := 0; nested < nestedMax && s.dice.IntN(3) == 0; nested++ {
		if err := s.start(drawRecoveryAim(s.dice)); err != nil {
			return err
		}
		if _, err := s.open(); err != nil {
			return err
		}
		if s.run.disarm() {
			s.end() // it was not reached: a clean stop, then
			continue
		}
		s.dark("in a recovery")
	}
	if err := s.start(aim{}); err != nil {
		return err
	}
	found, err := s.open()
	if err != nil {
		return err
	}
	s.found = found
	for _, u := range s.users {
		for _, l := range u.ledgers {
			if err := s.compare(l); err != nil {
				return err
			}
		}
	}
	return nil
}

// compare holds what was found of a log against its ledger, which adopts it.
func (s *story) compare(l *ledger) error {
	c, there := s.found[l.ID]
	switch {
	case !there && l.Deleted == Never && l.Created == Done:
		return fmt.Errorf("%s was created and is gone", l.Label)
	case there && l.Deleted == Done:
		return fmt.Errorf("%s was deleted and is back", l.Label)
	case !there:
		l.Created, l.Deleted = Done, Done // it never was, or is no more
		return nil
	}
	if err := l.Check(c.frontiers, c.batches); err != nil {
		return err
	}
	for _, p := range c.batches {
		if p.Batch.number >= l.fresh { // an older one may have been counted
			s.fs.CountChecked(int64(p.Batch.records))
		}
	}
	l.Adopt(c.frontiers, c.batches)
	return nil
}

// open opens every log that may be there and reads all of it.
func (s *story) open() (map[engine.LogID]contents, error) {
	found := map[engine.LogID]contents{}
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	for _, u := range s.users {
		u.log = nil
		for _, l := range u.ledgers {
			log, err := s.run.engine.Open(ctx, spec(l, false))
			if errors.Is(err, engine.ErrUnknownLog) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("open %s: %w", l.Label, err)
			}
			status, err := s.run.engine.Status(ctx, l.ID)
			if err == nil {
				err = status.Err
			}
			if err != nil {
				return nil, fmt.Errorf("%s opens with an error: %w", l.Label, err)
			}
			c, err := s.run.readAll(l, log)
			if err != nil {
				return nil, err
			}
			found[l.ID] = c
			if l.Deleted != Done {
				u.log = log
			}
		}
	}
	return found, nil
}

// again starts the engine once more, after a clean stop or after a power cut
// right behind the recovery: the second start must find the same bytes.
func (s *story) again() error {
	if s.dice.IntN(2) == 0 {
		s.run.pull()
		s.dark("right after a recovery")
	} else {
		s.end()
	}
	if err := s.start(aim{}); err != nil {
		return err
	}
	second, err := s.open()
	if err != nil {
		return err
	}
	for _, u := range s.users {
		for _, l := range u.ledgers {
			first, there := s.found[l.ID]
			now, still := second[l.ID]
			if there != still || first.String() != now.String() {
				return fmt.Errorf("the first start finds of %s %v (there: %t), the second %v (there: %t)", l.Label, first, there, now, still)
			}
		}
	}
	return nil
}

// retry forgets the logs that are no more, sends the last batches of each
// producer again (scenario 35), and lets it go on.
func (s *story) retry() error {
	for _, u := range s.users {
		u.run, u.flight = s.run, nil
		u.ledgers = u.alive()
		if len(u.ledgers) == 0 {
			continue
		}
		if err := u.retry(); err != nil {
			return err
		}
	}
	return nil
}

// alive returns the ledgers of logs that are there.
func (u *user) alive() []*ledger {
	var alive []*ledger
	for _, l := range u.ledgers {
		if l.Deleted != Done {
			alive = append(alive, l)
		}
	}
	return alive
}

func (u *user) retry() error {
	l := u.ledgers[len(u.ledgers)-1]
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	if err := u.engine.Lead(ctx, l.ID, u.nextEpoch()); err != nil {
		return err
	}
	next := u.log.Frontiers().Next
	for _, p := range l.Retries() {
		q := u.newRequest()
		q.Appends = []engine.Append{{Log: u.log, Batch: p.Batch.Bytes()}}
		u.engine.Append(&q.AppendGroup)
		<-q.answered
		if a := q.Appends[0]; a.Err != nil || a.BaseOffset != p.Base {
			return fmt.Errorf("a retry of batch %d of %s, which is at %d, is answered with offset %d, error %v", p.Batch.number, l.Label, p.Base, a.BaseOffset, a.Err)
		}
	}
	if now := u.log.Frontiers().Next; now != next {
		return fmt.Errorf("retries were appended: %s went from %d to %d", l.Label, next, now)
	}
	u.submit()
	return u.settle(0)
}

// tally says what the cuts hit.
func (s *story) tally() string {
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(s.reasons)) {
		parts = append(parts, fmt.Sprintf("%s %d", reason, s.reasons[reason]))
	}
	return strings.Join(parts, ", ")
}

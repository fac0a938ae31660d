package engine

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"ringlog/engine/disk"
)

func init() {
	checkRead = func(j *job, file disk.File) {
		if f := readOutsideView(j, file); f != nil {
			panic(fmt.Sprintf("job %q reads %s outside of a view", j.name, f.path()))
		}
	}
}

// readOutsideView returns the segment that is open as file, if its log can change without the job learning of it.
func readOutsideView(j *job, file disk.File) *segmentFile {
	c := &j.shard.files
	for _, list := range []*fileList{&c.recent, &c.unwritten, &c.unsynced} {
		for f := list.oldest; f != nil; f = f.lruNext {
			if f.file != file {
				continue
			}
			l := f.log
			isReachable := j.shard.holds(l) && !l.opening()
			if isReachable && !l.truncatedBy(j) && !slices.ContainsFunc(j.views, func(v jobView) bool { return v.log == l }) {
				return f
			}
		}
	}
	return nil
}

func TestReadOutsideOfAViewPanics(t *testing.T) {
	r := newOvertakeStart(t).reopen(t)
	r.runJob(func(j *job, l *Log) error {
		f := l.segments[0]
		if err := l.openToRead(j, f); err != nil {
			return err
		}
		defer func() {
			if recover() == nil {
				t.Error("the read was allowed")
			}
		}()
		return j.readPieces(f.file, disk.AlignedBytes(disk.BlockBytes), 0)
	})
}

// Each kind of wait reports a truncation that began and ended meanwhile.
func TestWaitsReportThatTheJobWasOvertaken(t *testing.T) {
	var lock jobLock
	var slots jobSlots
	var released bool
	for name, wait := range map[string]func(j *job, l *Log) error{
		"condition": func(j *job, _ *Log) error { return j.until(func() bool { return released }) },
		"sleep":     func(j *job, _ *Log) error { return j.sleep(time.Second) },
		"lock":      func(j *job, _ *Log) error { return lock.lock(j) },
		"slot":      func(j *job, _ *Log) error { return slots.acquire(j, 1) },
		"durable":   func(j *job, l *Log) error { return l.waitDurable(j, l.next.offset+1) },
		"flushed":   func(j *job, l *Log) error { return l.waitFlushed(j, l.next.offset+1) },
	} {
		r, _ := crashRig(t, LogConfig{}, nil)
		r.fill(4, 100)
		l, s := r.log, r.log.shard
		lock, slots, released = jobLock{held: true}, jobSlots{used: 1}, false
		var waited error
		s.start(name, func(j *job) {
			_ = j.within(l.view(), func() error {
				waited = wait(j, l)
				return nil
			})
		})
		if err := r.step.Truncate(t.Context(), r.id, 2); err != nil {
			t.Fatal(err)
		}
		r.fill(8, 100)
		released = true
		lock.unlock(s)
		slots.release(s)
		r.pass(2 * time.Second)
		if !errors.Is(waited, errOvertaken) || lock.held || slots.used != 0 {
			t.Errorf("%s: the wait returned %v; lock held: %t; slots used: %d", name, waited, lock.held, slots.used)
		}
	}
}

// The replay after a repair holds appends and changes nothing. A job that has ignored one result must still not go on.
func TestOvertakenViewStaysOvertaken(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, nil)
	err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error {
		return j.within(l.view(), func() error {
			l.startTruncation(truncation{job: new(job)})
			_ = l.syncDirectory(j)
			l.stopTruncation()
			return nil
		})
	})
	if !errors.Is(err, errOvertaken) {
		t.Errorf("the work returned %v", err)
	}
}

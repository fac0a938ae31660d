package engine

import (
	"errors"

	"ringlog/engine/disk"
)

// While a job waits, the log that it works on can be truncated, reset or closed, and a segment can be deleted, replaced
// by compaction or patched. The job is then overtaken: its positions, and whatever it has read, may be wrong.
//
// A job therefore reads a log inside job.within, which ties it to a view. There every wait (for a disk operation, a
// transfer, a lock or a condition) returns errOvertaken instead of its result once the view is out of date, and no
// further operation starts. job.park makes that check, so a new kind of wait has it too. Two kinds of operation are special:
//
//   - Close and Unlink always run, so that the job can clean up. A successful Open returns its descriptor for that reason.
//   - A Rename cannot be taken back, so a truncation or reset waits for it (holdRename).
//
// Recycling, the deletion of a log and moves wait until within has returned. State that outlives a wait, such as a
// read-ahead stream or a compaction pass, keeps a view and asks it. Work that is still needed afterwards runs in Log.retry.
//
// Steps that change the log, such as writing its manifest, run under metaLock and outside of any view, because they
// must not end half way.

// errOvertaken means that the log or the segment changed during a wait. It never leaves the engine.
var errOvertaken = errors.New("engine: the log changed during the operation")

// checkRead is set by the engine's tests, where it panics if a job reads a segment outside of a view.
var checkRead = func(*job, disk.File) {}

// view is the state of a log, and optionally of one of its segments, at one moment.
type view struct {
	log      *Log
	gen      uint64
	file     *segmentFile // nil for the log alone
	revision uint64
}

// view returns a view that only a change of the whole log overtakes.
func (l *Log) view() view { return view{log: l, gen: l.gen} }

// viewOf returns a view that a change of f overtakes too.
func (l *Log) viewOf(f *segmentFile) view {
	return view{log: l, gen: l.gen, file: f, revision: f.revision}
}

// overtaken reports whether the log or the segment has changed since v was taken, or may be changing now.
// REQUIRES: the log is on the caller's shard.
func (v view) overtaken() bool {
	return v.log.closed() || v.log.truncating() || v.changed()
}

// changed is overtaken for the job that holds the log's appends, which must not count its own hold.
func (v view) changed() bool {
	return v.gen != v.log.gen || v.file != nil && (v.file.gone || v.file.revision != v.revision)
}

// jobView is a view that a job is within.
type jobView struct {
	view
	stale bool // a wait has reported it as overtaken; that stands even if appends were only held and nothing has changed
}

// within runs work under the view v, and keeps the log on the shard and the segment's file in place meanwhile. It returns
// errOvertaken if v or an enclosing view is overtaken before or during work. REQUIRES: the log is on the job's shard.
func (j *job) within(v view, work func() error) error {
	v.log.hold(holdJob)
	if v.file != nil {
		v.file.pin()
	}
	j.views = append(j.views, jobView{view: v})
	defer j.leaveView()
	if err := j.overtaken(); err != nil {
		return err
	}
	err := work()
	if !j.abandoned && j.overtaken() != nil {
		return errOvertaken
	}
	return err
}

func (j *job) leaveView() {
	last := len(j.views) - 1
	v := j.views[last]
	j.views[last] = jobView{}
	j.views = j.views[:last]
	v.log.release(holdJob)
	if v.file != nil {
		v.file.unpin()
	}
}

// overtaken returns errOvertaken if one of the job's views is. A job does not overtake itself.
func (j *job) overtaken() error {
	for i := range j.views {
		v := &j.views[i]
		if v.stale || !v.log.truncatedBy(j) && v.overtaken() {
			v.stale = true
			return errOvertaken
		}
	}
	return nil
}

// retry runs work within a view of the log, once no truncation is under way, and again whenever it is overtaken.
// REQUIRES: j holds the log, and is within no view.
func (l *Log) retry(j *job, work func() error) error {
	for {
		if err := l.awaitTruncation(j); err != nil {
			return err
		}
		if err := j.within(l.view(), work); !errors.Is(err, errOvertaken) {
			return err
		}
	}
}

// awaitTruncation waits until no job holds the log's appends. It fails if the log is closed by then.
func (l *Log) awaitTruncation(j *job) error {
	if err := j.until(func() bool { return !l.truncating() }); err != nil {
		return err
	}
	if l.closed() {
		return l.closeCause
	}
	return nil
}

// unlessOvertaken returns err, or nil if it is errOvertaken. It is for work that a change of the log makes unnecessary.
func unlessOvertaken(err error) error {
	if errors.Is(err, errOvertaken) {
		return nil
	}
	return err
}

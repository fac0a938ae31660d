package engine

import (
	"errors"
	"slices"

	"ringlog/engine/segment"
)

// storedHealth is what a log's manifest keeps of what is known of its health, so that a restart forgets neither what is
// damaged nor when everything was last looked at.
//
// It is never believed. A damage that is remembered is looked at when the log is opened, by two small reads, and
// fenced if it is still there or cannot be read; a file may have been brought back from a copy meanwhile. A wrong time moves the scrubber's next look, by
// half an interval at most.
type storedHealth struct {
	corruptRanges  []segment.Damage // of earlier lives, which nobody has looked at in this one
	scrubbedMillis int64            // when the scrubber had last read all that was sealed; 0 for never
	writing        bool
}

// remember writes down what is known now. A full disk makes it wait; one that cannot write log.meta fails the log, as with any other change.
func (l *Log) remember() {
	if l.memory.writing || !l.steady() || l.opening() || l.shard.closing {
		return
	}
	l.memory.writing = true
	l.runMeta("remember", func(j *job) error {
		l.memory.writing = false // what is found from now on is written by another one
		return l.writeManifest(j)
	}, func() { l.memory.writing = false })
}

// corruptRangesFound is what a manifest says of the log's damage.
func (l *Log) corruptRangesFound() []segment.Damage {
	found := slices.Clone(l.memory.corruptRanges)
	for i := range l.corruptRanges {
		d := &l.corruptRanges[i]
		if d.file.gone || len(found) >= corruptRangesMax {
			continue
		}
		found = append(found, segment.Damage{
			Segment: d.file.BaseOffset, Pass: d.file.Pass,
			From: d.from.offset, FromPosition: d.from.position, To: d.to.offset, ToPosition: d.to.position,
		})
	}
	return found
}

// recall begins to look at what earlier lives have found.
func (l *Log) recall() {
	if len(l.memory.corruptRanges) == 0 || l.usable() != nil {
		return
	}
	l.hold(holdJob)
	l.shard.start("recall "+l.label, func(j *job) {
		for _, d := range l.memory.corruptRanges {
			if err := l.retry(j, func() error { return l.lookAgain(j, d) }); isClosed(err) {
				break
			} else if err != nil {
				l.shard.logger.Warn("cannot recheck a range quarantined before the restart", "log", l.label, "offset", d.From, "error", err)
			}
		}
		if l.memory.corruptRanges = nil; l.usable() == nil {
			l.dropGuesses()
			l.restate()
		}
		l.release(holdJob)
	})
}

// forgetRememberedFrom drops the ranges from before the restart that reach beyond a truncation, because other batches will
// take their offsets and positions. It copies the list, which recall may be reading.
func (l *Log) forgetRememberedFrom(offset int64) {
	l.memory.corruptRanges = slices.DeleteFunc(slices.Clone(l.memory.corruptRanges), func(d segment.Damage) bool { return d.To > offset })
}

// lookAgain fences what is still damaged.
func (l *Log) lookAgain(j *job, d segment.Damage) error {
	at := slices.IndexFunc(l.segments, func(f *segmentFile) bool { return f.Sealed && f.BaseOffset == d.Segment && f.Pass == d.Pass })
	if at < 0 || !slices.Contains(l.memory.corruptRanges, d) || d.To <= l.start || l.corruptionAt(d.From) != nil {
		return nil
	}
	f := l.segments[at]
	from, to := mark{position: d.FromPosition, offset: d.From}, mark{position: d.ToPosition, offset: d.To}
	if from.offset < f.BaseOffset || from.offset >= to.offset || from.position < 0 || from.position >= to.position || to.offset > f.NextOffset || to.position > f.Bytes {
		return nil // no such place
	}
	return j.within(l.viewOf(f), func() error {
		err := l.recheck(j, f, from, to)
		if errors.Is(err, ErrUnreadable) && j.overtaken() == nil { // nothing shows that it is intact now
			_ = l.noteCorruptRange(f, from, to, errRemembered)
		}
		return err
	})
}

// recheck quarantines a range of f again, unless it is intact now.
func (l *Log) recheck(j *job, f *segmentFile, from, to mark) error {
	if err := l.openToRead(j, f); err != nil {
		return err
	}
	whole, err := l.beginsAt(j, f, from, f.Bytes)
	if err != nil || whole {
		return err
	}
	goesOn := to.position == f.Bytes
	if !goesOn {
		if goesOn, err = l.beginsAt(j, f, to, f.Bytes); err != nil {
			return err
		}
	}
	if !goesOn {
		return l.findCorruption(j, f, from.offset)
	}
	_ = l.noteCorruptRange(f, from, to, errRemembered)
	return nil
}

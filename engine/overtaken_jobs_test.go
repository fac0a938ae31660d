package engine

import (
	"bytes"
	"errors"
	"slices"
	"time"
)

// overtakenJob is a row of TestOvertakenJobs. Recovery and journal replay have none: they end before a request can reach the log.
type overtakenJob struct {
	name         string
	prepare      func(r *overtakeRig) // optional; its operations do not hang
	run          func(r *overtakeRig) // returns when the job has ended
	disk         int                  // whose operations hang
	holdsAppends bool                 // so no records arrive after the change
}

var overtakenJobs = []overtakenJob{
	{name: "scrub", run: (*overtakeRig).scrub},
	{name: "time lookup", run: (*overtakeRig).lookUpTime},
	{name: "index rebuild", prepare: (*overtakeRig).removeIndex, run: (*overtakeRig).lookUpTime},
	{name: "cold read", run: (*overtakeRig).readInSegment},
	{name: "cold read without index", prepare: (*overtakeRig).removeIndex, run: (*overtakeRig).readInSegment},
	{name: "upload", run: func(r *overtakeRig) { r.readOne(overtakeSecond+4, &Read{Aside: true, Background: true}) }},
	{
		name:    "read-ahead",
		prepare: func(r *overtakeRig) { r.readOne(overtakeSecond-3, &Read{}) },
		run:     func(r *overtakeRig) { r.readOne(overtakeSecond-2, &Read{}) },
	},
	{name: "restore of a response", prepare: (*overtakeRig).giveUpResponse, run: (*overtakeRig).restoreResponse},
	{name: "damage search in an intact segment", run: func(r *overtakeRig) {
		r.runJob(func(j *job, l *Log) error {
			defer r.problems.Reset() // it warns that the segment is intact after all
			return l.findCorruption(j, l.segments[1], overtakeSecond)
		})
	}},
	{name: "scrub of a corrupt segment", prepare: func(r *overtakeRig) { r.corrupt(overtakeDamaged) }, run: (*overtakeRig).scrub},
	{name: "recheck after a restart", prepare: (*overtakeRig).quarantine, run: (*overtakeRig).recheck},
	{name: "patch in place", prepare: (*overtakeRig).quarantine, run: func(r *overtakeRig) { r.expectAnswerable(r.repair()) }},
	{name: "patch by rewrite", run: (*overtakeRig).discardAndPatch},
	{name: "compaction", run: (*overtakeRig).compact},
	{name: "deletion of segments", run: func(r *overtakeRig) { r.deleteBelow(overtakeSecond) }},
	{
		name:    "rewrite of a trimmed segment",
		prepare: func(r *overtakeRig) { r.deleteBelow(overtakeSecond + 6) },
		run:     (*overtakeRig).rewriteTrimmed,
	},
	{name: "roll", run: (*overtakeRig).roll},
	{name: "snapshot", prepare: (*overtakeRig).appendToJournal, run: (*overtakeRig).save},
	{name: "large snapshot", prepare: (*overtakeRig).appendToJournal, run: func(r *overtakeRig) {
		r.log.replica = &freezingReplica{largeReplica{Replica: r.alone}}
		r.save()
	}},
	{name: "journal trim", prepare: (*overtakeRig).appendToJournal, run: func(r *overtakeRig) {
		s := r.log.shard
		s.trimTo(s.journal.head)
		r.await(func() bool { return !s.journal.trim.running })
	}},
	{name: "move to another shard", prepare: (*overtakeRig).appendToJournal, run: (*overtakeRig).moveToShard},
	{name: "move from a slow disk", run: (*overtakeRig).moveToDisk},
	{name: "move to a slow disk", run: (*overtakeRig).moveToDisk, disk: 1},
	{name: "file check", run: func(r *overtakeRig) {
		s := r.log.shard
		s.fileCheck.expire(s)
		r.await(func() bool { return !s.fileCheck.rotating })
	}},
}

// freezingReplica has its snapshot written without metaLock, as a large one is.
type freezingReplica struct{ largeReplica }

func (r *freezingReplica) Freeze() FrozenState { return largeState(r.AppendSnapshot(nil)) }

func (r *overtakeRig) appendToJournal() { r.append(2, 700) }

func (r *overtakeRig) save() { r.runJob(func(j *job, l *Log) error { return l.saveAll(j) }) }

func (r *overtakeRig) readInSegment() { r.readOne(overtakeSecond+4, &Read{}) }

func (r *overtakeRig) removeIndex() {
	r.runJob(func(j *job, l *Log) error { return l.removeIndexFiles(j, l.segments[1]) })
}

func (r *overtakeRig) scrub() {
	s := r.log.shard
	s.scrubber.expire(s)
	r.await(func() bool { return !s.scrubber.running })
}

func (r *overtakeRig) roll() {
	l, ended := r.log, false
	l.runMeta("roll", l.rollByTime, func() { ended = true })
	r.await(func() bool { return ended })
}

// lookUpTime needs the index of the second segment.
func (r *overtakeRig) lookUpTime() {
	first := r.log.segments[0]
	r.log.shard.indexes.forget(first)
	first.MaxTimestamp-- // all records have the same one
	millis := first.MaxTimestamp + 1
	r.runJob(func(j *job, l *Log) error {
		offset, ok, err := l.timeHint(j, millis)
		if ok && (offset < l.start || offset >= l.next.offset) {
			r.Errorf("the time lookup returned offset %d of %v", offset, r.rig)
		}
		return err
	})
}

func (r *overtakeRig) quarantine() {
	r.corrupt(overtakeDamaged)
	r.detect(overtakeDamaged)
}

// recheck puts the log into the state after a restart, when only the manifest knows the corrupt batch.
func (r *overtakeRig) recheck() {
	l, f := r.log, r.log.segments[1]
	cuts := f.revision
	l.memory.corruptRanges, l.corruptRanges = l.corruptRangesFound(), nil
	l.noteCorruptRanges()
	l.recall()
	r.await(func() bool { return l.memory.corruptRanges == nil })
	if !l.closed() && !f.gone && f.revision == cuts && l.corruptionAt(overtakeDamaged) == nil {
		r.Error("the corrupt batch has been forgotten")
	}
}

func (r *overtakeRig) rewriteTrimmed() {
	l, s := r.log, r.log.shard
	l.config.FreeTrimmed, s.relief.shortUntil = true, s.now+time.Hour
	s.checkpointer.rewrites.add(l)
	r.await(func() bool { return !s.checkpointer.rewrites.running })
}

// giveUpResponse begins a response whose memory is then taken away.
func (r *overtakeRig) giveUpResponse() {
	r.response = new(Read)
	r.readInto(overtakeSecond+4, r.response)
	r.response.Return(0, 0)
	r.step.spare.giveUp()
}

func (r *overtakeRig) restoreResponse() {
	read, ended := r.response, false
	defer read.Release()
	want := r.original[slices.IndexFunc(r.original, hasOffset(overtakeSecond+4))]
	r.step.Restore(read, 0, 0, func(err error) {
		ended = true
		if err == nil && !bytes.Equal(read.Parts[0].Batches[0], want) {
			r.Error("the response continues with other bytes")
		}
		if !errors.Is(err, errGivenUp) {
			r.expectAnswerable(err)
		}
	})
	r.await(func() bool { return ended })
}

package engine

import (
	"errors"
	"io/fs"
	"syscall"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// Writes and fsyncs of an open file still succeed after another program has removed, renamed, replaced or truncated it. Only
// the next startup would find the records gone. Each shard therefore checks its files by name, every Options.FileCheckInterval:
//
//	queue      the unsealed segments and log.meta of each log that takes appends
//	rotation   the journal, the staging file, the checkpoint, and all files of a share of the logs
//
// Each has a job, which looks up many files in one disk.Stat. file_check_react.go handles a file that differs, and
// file_check_inline.go protects the records that arrive before the next check.
//
// The rotation costs the same for any number of files, so with very many it reaches an idle log late. If the last check of a
// log is older than trustedIntervals, an append is written at once, but the log's frontiers wait for the queue. They never wait
// for the rotation, whose inodes may have to be read from the device. Other appends only compare two times.
//
// The shard goes on working during the Stat, and may itself delete or replace a file. A difference is therefore only a
// suspicion, until a second Stat under the log's locks confirms it.

const (
	// DefaultFileCheckInterval notices a change within 5 s.
	DefaultFileCheckInterval = 2 * time.Second
	// trustedIntervals is for how many intervals a log acknowledges appends after a check.
	trustedIntervals = 4
	// rotationFiles is how many files the rotation checks in each interval, for all shards together.
	rotationFiles = 4096
	// statFiles is the number of files after which a Stat takes no further log.
	statFiles = 256
)

// fileCheck is a shard's state for these checks.
type fileCheck struct {
	timer    timer
	queue    logList // take appends and are due; they stay during their Stat
	draining bool    // the queue's job runs
	rotating bool    // the rotation's job runs
	rotation logList // the rotation has not reached them yet
	budget   int     // files that the rotation may still check in this interval
	ownDue   bool    // the shard's own files are to be checked
	halted   bool    // the journal is gone, so all appends wait
	remote   bool    // disk.Info.Remote

	spentUntil             time.Duration // appends look up no files before then
	journalName, stageName string
}

// logFileCheck is a log's state for these checks.
type logFileCheck struct {
	at        time.Duration // when its last check ended, or it was opened
	verifying bool          // a job verifies a suspicion
	awaited   bool          // its frontiers stand still until a check ends
}

func (c *fileCheck) begin(s *shard) {
	if interval := s.options.FileCheckInterval; interval > 0 {
		s.timers.set(&c.timer, s.now+interval, c)
		c.journalName, c.stageName = segment.JournalName(s.slot), segment.StageName(s.slot)
		c.remote = s.disk.Info().Remote
	}
}

func (c *fileCheck) expire(s *shard) {
	c.begin(s)
	c.ownDue, c.budget = true, max(rotationFiles/int(s.share.engine), 1)
	if c.rotation.count == 0 {
		for l := range s.logs.all {
			c.rotation.push(l)
		}
	}
	c.drain(s)
	c.rotate(s)
}

// admits reports whether l may take an append now.
func (c *fileCheck) admits(l *Log) bool {
	if !c.halted {
		c.beforeAppend(l)
	}
	return !c.halted
}

// beforeAppend schedules the next check of l, and holds its acknowledgements if the last one is too old.
func (c *fileCheck) beforeAppend(l *Log) {
	s := l.shard
	c.lookUpFiles(l)
	interval, age := s.options.FileCheckInterval, s.since(l.fileCheck.at)
	if interval == 0 || age < interval && !c.remote {
		return
	}
	c.queue.push(l)
	if age >= trustedIntervals*interval || c.remote {
		l.fileCheck.awaited = true
		c.drain(s)
	}
}

// drain starts the queue's job. It goes on during a shutdown, which waits for the frontiers.
func (c *fileCheck) drain(s *shard) {
	if c.draining || c.queue.count == 0 {
		return
	}
	c.draining = true
	s.start("check files in use", func(j *job) {
		defer func() { c.draining = false }()
		for c.queue.count > 0 && !j.abandoned {
			logs := c.nextQueued()
			checkLogs(j, logs, (*Log).unsealed)
			for _, l := range logs {
				if s.holds(l) {
					c.queue.remove(l)
				}
			}
		}
	})
}

// nextQueued returns the queue's logs for the next Stat.
func (c *fileCheck) nextQueued() (logs []*Log) {
	files := 0
	for l := range c.queue.all {
		if files >= statFiles {
			break
		}
		logs = append(logs, l)
		files += len(l.unsealed()) + 1
	}
	return logs
}

// rotate starts the rotation's job.
func (c *fileCheck) rotate(s *shard) {
	if c.rotating {
		return
	}
	c.rotating = true
	s.start("check files", func(j *job) {
		defer func() { c.rotating = false }()
		for !s.closing && s.err == nil && !j.abandoned {
			if c.ownDue {
				c.ownDue = false
				c.checkShard(j)
			} else if logs := c.takeNext(s); len(logs) > 0 {
				checkLogs(j, logs, (*Log).allSegments)
			} else {
				return
			}
		}
	})
}

// takeNext returns the rotation's logs for the next Stat.
func (c *fileCheck) takeNext(s *shard) (logs []*Log) {
	for files := 0; c.budget > 0 && c.rotation.count > 0 && files < statFiles; {
		if l := c.rotation.pop(); l.usable() == nil {
			logs = append(logs, l)
			files += len(l.segments) + 1
			c.budget -= len(l.segments) + 1
		}
	}
	return logs
}

func (l *Log) allSegments() []*segmentFile { return l.segments }

// checkLogs checks the manifest and some segments of each log, or leaves the result to a job that verifies a suspicion.
func checkLogs(j *job, logs []*Log, segments func(*Log) []*segmentFile) {
	s := j.shard
	all := statLogs(j, logs, segments)
	for i, l := range logs {
		switch found := &all[i]; {
		case j.abandoned || !s.holds(l) || l.usable() != nil || l.fileCheck.verifying:
		case !found.differs(l):
			l.filesChecked()
		default:
			l.startVerifying()
		}
	}
}

// startVerifying starts the job that verifies a suspicion.
func (l *Log) startVerifying() {
	l.fileCheck.verifying = true
	l.hold(holdJob)
	l.shard.start("verify the files of "+l.label, func(j *job) {
		l.verifyFiles(j)
		l.release(holdJob)
		l.fileCheck.verifying = false
		if !j.abandoned && l.usable() == nil {
			l.filesChecked()
		}
	})
}

// filesChecked releases the frontiers of a usable log.
func (l *Log) filesChecked() {
	l.fileCheck.at = l.shard.now
	if l.fileCheck.awaited {
		l.fileCheck.awaited = false
		l.advance()
		l.flushMoved()
	}
}

// checkShard checks the journal, the staging file and the checkpoint.
func (c *fileCheck) checkShard(j *job) {
	s := j.shard
	checkpoint, stage := &s.checkpointer.file, &s.stage.file
	files := []disk.FileStatus{{Path: c.journalName}, {Path: c.stageName}, {Path: checkpoint.path()}}
	journaled, mapped, version := s.journal.enabled(), stage.memory != nil, checkpoint.version
	j.stat(files)
	if j.abandoned || s.closing || s.err != nil || c.halted {
		return
	}
	if err := changeOf(files[0], s.journal.inode, segment.RingHeadBytes+s.journal.size); journaled && err != nil {
		s.abandonJournal(j, err)
		return
	}
	if err := changeOf(files[1], stage.inode, int64(len(stage.memory))); mapped && !stage.disabled && err != nil {
		stage.fail(s, err, true)
	}
	if checkpoint.needsRewrite(j, files[2], version) && !s.closing {
		s.checkpointer.wantCheckpoint(s)
	}
}

// logFiles is what a Stat has found of a log.
type logFiles struct {
	segments        []view            // before the Stat
	status          []disk.FileStatus // of each of segments
	manifest        disk.FileStatus
	manifestVersion uint64 // before the Stat
}

// statLogs looks up the manifest of each log, and those of its segments that the manifest names.
func statLogs(j *job, logs []*Log, segments func(*Log) []*segmentFile) []logFiles {
	found := make([]logFiles, len(logs))
	var files []disk.FileStatus
	for i, l := range logs {
		found[i].manifestVersion = l.meta.version
		files = append(files, disk.FileStatus{Path: l.meta.path()})
		for _, f := range segments(l) {
			if f.named {
				found[i].segments = append(found[i].segments, l.viewOf(f))
				files = append(files, disk.FileStatus{Path: f.path()})
			}
		}
	}
	j.stat(files)
	if j.abandoned { // the disk may still be using files
		return make([]logFiles, len(logs))
	}
	for i := range found {
		end := 1 + len(found[i].segments)
		found[i].manifest, found[i].status = files[0], files[1:end]
		files = files[end:]
	}
	return found
}

// differs reports whether the files must be checked again under the log's locks: they look changed, or the Stat was overtaken.
func (found *logFiles) differs(l *Log) bool {
	for i, v := range found.segments {
		if v.overtaken() || v.file.change(found.status[i]) != nil {
			return true
		}
	}
	return l.meta.tampered(found.manifest, found.manifestVersion)
}

// change returns what another program has done to the segment's file, unless the log knows that already.
func (f *segmentFile) change(status disk.FileStatus) error {
	switch l := f.log; {
	case f.Sealed:
		if f.NextOffset <= max(l.start, f.BaseOffset) || l.corruptRangeAt(f.BaseOffset) != nil || l.corruptRangeAt(f.NextOffset-1) != nil {
			return nil
		}
		return changeOf(status, 0, f.Bytes) // a copy serves as well
	case f.isOpen:
		return changeOf(status, f.inode, f.prepared)
	}
	return changeOf(status, 0, f.prepared) // some file systems keep inode numbers only for open files
}

// changeOf returns a CorruptError unless a file exists, has at least bytesMin and, unless inode is 0, has that inode.
// A file whose status cannot be read counts as unchanged: reads and writes report a failing disk.
func changeOf(status disk.FileStatus, inode uint64, bytesMin int64) error {
	var reason string
	switch {
	case isMissing(status.Err):
		reason = "another program has removed or renamed the file"
	case status.Err != nil:
		return nil
	case inode != 0 && status.Inode != inode:
		reason = "another program has replaced the file"
	case status.Bytes < bytesMin:
		reason = "another program has truncated the file"
	default:
		return nil
	}
	return &segment.CorruptError{File: status.Path, Reason: reason}
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// stat fills in files. If the whole operation fails, each gets errNoStatus.
func (j *job) stat(files []disk.FileStatus) {
	if err := j.do(&disk.Operation{Kind: disk.Stat, Files: files}); err == nil || j.abandoned {
		return
	}
	for i := range files {
		files[i].Err = errNoStatus
	}
}

var errNoStatus = errors.New("engine: the status of the file is unknown")

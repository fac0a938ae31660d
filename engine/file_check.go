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
//	its journal, staging file and checkpoint ─┐
//	the logs that take appends ───────────────┼─▶ one disk.Stat for many files ─▶ file_check_react.go, if one differs
//	a share of all logs, in rotation ─────────┘
//
// The rotation costs the same for any number of logs, so with very many it reaches an idle log late. An append therefore
// waits for a check if the last one of its log is older than trustedIntervals. Other appends only compare two times.
//
// The shard goes on working during the Stat, and may itself delete or replace a file. A difference is therefore only a
// suspicion, until a second Stat under the log's locks confirms it.

const (
	// DefaultFileCheckInterval notices a change within 5 s. No append is accepted 8 s after one.
	DefaultFileCheckInterval = 2 * time.Second
	// trustedIntervals is for how many intervals a log takes appends after a check.
	trustedIntervals = 4
	// rotationFiles is how many files the rotation checks in each interval, for all shards together.
	rotationFiles = 4096
	// statFiles is the number of files after which a Stat takes no further log.
	statFiles = 256
)

// fileCheck is a shard's state for these checks.
type fileCheck struct {
	timer   timer
	running bool
	queue   []*Log // take appends and are due
	cursor  int    // index in shard.logs of the rotation's next log
	budget  int    // files that the rotation may still check in this interval
	ownDue  bool   // the shard's own files are to be checked
	halted  bool   // the journal is gone, so all appends wait
}

// logFileCheck is a log's state for these checks.
type logFileCheck struct {
	at      time.Duration // when its last check ended, or it was opened
	pending bool          // it is queued or being checked
}

func (c *fileCheck) begin(s *shard) {
	if interval := s.options.FileCheckInterval; interval > 0 {
		s.timers.set(&c.timer, s.now+interval, c)
	}
}

func (c *fileCheck) expire(s *shard) {
	c.begin(s)
	c.ownDue, c.budget = true, max(rotationFiles/len(s.engine.shards), 1)
	if c.cursor >= len(s.logs) {
		c.cursor = 0
	}
	c.start(s)
}

// admits reports whether the files of l were checked recently enough for an append, and schedules the next check.
func (c *fileCheck) admits(l *Log) bool {
	s := l.shard
	interval, age := s.options.FileCheckInterval, s.since(l.fileCheck.at)
	if interval == 0 || age < interval {
		return !c.halted
	}
	if !l.fileCheck.pending {
		l.fileCheck.pending = true
		c.queue = append(c.queue, l)
	}
	if age < trustedIntervals*interval {
		return !c.halted
	}
	c.start(s)
	return false
}

func (c *fileCheck) start(s *shard) {
	if c.running {
		return
	}
	c.running = true
	s.start("check files", func(j *job) {
		defer func() { c.running = false }()
		for !s.closing && s.err == nil && !j.abandoned {
			if c.ownDue {
				c.ownDue = false
				c.checkShard(j)
			} else if logs := c.take(s); len(logs) > 0 {
				c.checkLogs(j, logs)
			} else {
				return
			}
		}
	})
}

// take returns the logs for the next Stat: those in the queue, or else the next of the rotation.
func (c *fileCheck) take(s *shard) (logs []*Log) {
	files := 0
	for len(c.queue) > 0 && files < statFiles {
		l := c.queue[0]
		c.queue[0], c.queue = nil, c.queue[1:]
		if s.holds(l) {
			logs = append(logs, l)
			files += len(l.segments) + 1
		}
	}
	if len(logs) > 0 {
		return logs
	}
	for c.budget > 0 && c.cursor < len(s.logs) && files < statFiles {
		l := s.logs[c.cursor]
		c.cursor++
		if !l.fileCheck.pending && l.usable() == nil {
			l.fileCheck.pending = true
			logs = append(logs, l)
			files += len(l.segments) + 1
			c.budget -= len(l.segments) + 1
		}
	}
	return logs
}

// holds reports whether l is open on this shard. Otherwise it may belong to another goroutine.
func (s *shard) holds(l *Log) bool { return s.names[l.id] == l }

// checkLogs ends the pending check of each log, or leaves that to a job that verifies a suspicion.
func (c *fileCheck) checkLogs(j *job, logs []*Log) {
	s := j.shard
	all := statLogs(j, logs...)
	for i, l := range logs {
		switch found := &all[i]; {
		case j.abandoned || !s.holds(l):
		case l.usable() != nil || !found.differs(l):
			l.filesChecked()
		default:
			l.jobs++
			s.start("verify the files of "+l.label, func(j *job) {
				l.verifyFiles(j)
				l.jobs--
				if !j.abandoned {
					l.filesChecked()
				}
			})
		}
	}
}

func (l *Log) filesChecked() {
	l.fileCheck = logFileCheck{at: l.shard.now}
	l.retryWaiting()
}

// checkShard checks the journal, the staging file and the checkpoint.
func (c *fileCheck) checkShard(j *job) {
	s := j.shard
	checkpoint, stage := &s.keeper.file, &s.stage.file
	files := []disk.FileStatus{{Path: segment.JournalName(s.slot)}, {Path: segment.StageName(s.slot)}, {Path: checkpoint.path()}}
	journaled, mapped, version := s.journal.enabled(), stage.memory != nil, checkpoint.version
	j.stat(files)
	if j.abandoned || s.closing || s.err != nil {
		return
	}
	if err := changeOf(files[0], s.journal.inode, segment.RingHeadBytes+s.journal.size); journaled && err != nil {
		s.abandonJournal(j, err)
		return
	}
	if err := changeOf(files[1], stage.inode, int64(len(stage.memory))); mapped && !stage.disabled && err != nil {
		stage.fail(s, err, true)
	}
	if checkpoint.tampered(files[2], version) {
		s.warnRewrite(checkpoint)
		s.keeper.wantCheckpoint(s)
	}
}

// logFiles is what a Stat has found of a log.
type logFiles struct {
	segments        []*segmentFile
	status          []disk.FileStatus // of each of segments
	manifest        disk.FileStatus
	manifestVersion uint64 // before the Stat
}

// statLogs looks up the manifest of each log, and the segments that it names.
func statLogs(j *job, logs ...*Log) []logFiles {
	found := make([]logFiles, len(logs))
	var files []disk.FileStatus
	for i, l := range logs {
		found[i].manifestVersion = l.meta.version
		files = append(files, disk.FileStatus{Path: l.meta.path()})
		for _, f := range l.segments {
			if f.named {
				found[i].segments = append(found[i].segments, f)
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

func (found *logFiles) differs(l *Log) bool {
	for i, f := range found.segments {
		if f.change(found.status[i]) != nil {
			return true
		}
	}
	return l.meta.tampered(found.manifest, found.manifestVersion)
}

// change returns what another program has done to the segment's file, unless the log knows that already.
func (f *segmentFile) change(status disk.FileStatus) error {
	switch l := f.log; {
	case f.gone:
		return nil
	case f.Sealed:
		if f.NextOffset <= max(l.start, f.BaseOffset) || l.damageAt(f.BaseOffset) != nil || l.damageAt(f.NextOffset-1) != nil {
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

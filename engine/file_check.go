package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
	"ringlog/record"
)

// File checks notice when another program removes, replaces or truncates a file.
//
// Invariants:
//
//   - A log whose last check is too old acknowledges nothing until it is checked again.
//   - A difference that a periodic check finds in a log's files has no effect until a second Stat under the log's locks
//     confirms it. A changed journal or staging file is acted on at once.
//   - A Stat holds no log, so its job asks shard.holds before it uses a result.

// Writes and fsyncs of an open file still succeed after another program has removed, renamed, replaced or truncated it. Only
// the next startup would find the records gone. Each shard therefore checks its files by name, every Options.FileCheckInterval:
//
//	queue      the unsealed segments and log.meta of each log that takes appends
//	rotation   the journal, the staging file, the checkpoint, and all files of a share of the logs
//
// Each has a job, which looks up many files in one disk.Stat. Log.verifyFiles handles a file that differs, and
// fileCheck.lookUpFiles protects the records that arrive before the next check.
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

// The periodic checks come up to seconds after a change. Meanwhile no record may be lost, so the shard also looks up
// single open files itself, with disk.Finder:
//
//	after each write to a segment   The write fails if the file was changed. Its batches are then either not acknowledged, or
//	                                stay in the journal or the staging file, as after an I/O error.
//	before an append                The append waits for the reaction if its segment, the journal or the staging file
//	                                was changed.
//
// A lookup costs far less than a write, but as much as an append. Appends therefore share a budget. Above it, a few small
// batches can still be acknowledged after a change, and accepting the loss recovers them.
//
// On a remote file system each lookup can be a request to the server. That would hold up the shard, and if the server hangs,
// no operation would be in flight to show it. There the frontiers wait for the queue after every append.

const (
	// lookupInterval is the mean time between the appends of a shard that look up their files.
	lookupInterval = 500 * time.Microsecond
	// lookupBurst is how many appends may do so at once.
	lookupBurst = 64
)

// finder returns nil if the shard does not look up files.
func (s *shard) finder() disk.Finder {
	if s.options.FileCheckInterval == 0 || s.disk.Info().Remote {
		return nil
	}
	finder, _ := s.disk.(disk.Finder)
	return finder
}

// findChange is changeOf for a file that the shard has open.
func (s *shard) findChange(directory, name string, inode uint64, bytesMin int64) error {
	finder := s.finder()
	if finder == nil {
		return nil
	}
	status := finder.Find(directory, name)
	if changeOf(status, inode, bytesMin) == nil {
		return nil
	}
	if status.Path = name; directory != "." {
		status.Path = directory + "/" + name
	}
	return changeOf(status, inode, bytesMin)
}

// findChange returns what another program has done to an unsealed segment. It ignores what the log itself may be changing.
func (f *segmentFile) findChange() error {
	l := f.log
	if !f.isOpen || !f.renamed || f.Sealed || f.gone || l.usable() != nil || l.truncating() {
		return nil
	}
	bytesMin := f.prepared
	if l.metaLock.held || l.space.resizing.held {
		bytesMin = 0
	}
	return l.shard.findChange(l.directory, f.name, f.inode, bytesMin)
}

// lookUpFiles checks the files that an append to l goes to, if the budget allows that.
func (c *fileCheck) lookUpFiles(l *Log) {
	s := l.shard
	if c.spentUntil > s.now || c.journalName == "" {
		return
	}
	c.spentUntil = max(c.spentUntil, s.now-lookupBurst*lookupInterval) + lookupInterval
	if !l.fileCheck.verifying && l.active.findChange() != nil {
		l.fileCheck.awaited = true
		l.startVerifying()
	}
	if stage := &s.stage.file; l.config.relaxed() && stage.memory != nil && !stage.disabled {
		if err := s.findChange(".", c.stageName, stage.inode, int64(len(stage.memory))); err != nil {
			stage.fail(s, err, true)
		}
	}
	if !s.journal.enabled() || s.closing || s.err != nil {
		return
	}
	if err := s.findChange(".", c.journalName, s.journal.inode, segment.RingHeadBytes+s.journal.size); err != nil {
		c.halted = true
		s.start("abandon the journal", func(j *job) { s.abandonJournal(j, err) })
	}
}

// What a shard does about a file that another program has changed:
//
//	a segment that takes writes   poisons its log
//	a sealed segment              quarantines its offsets
//	log.meta, the checkpoint      writes the file again from memory
//	the staging file              stops staging
//	the journal                   saves its entries in the segments, and then poisons the shard, whose next opening has a new one

// ErrJournalChanged is the cause of an ErrPoisoned after another program has removed, replaced or truncated the commit journal.
var ErrJournalChanged = errors.New("engine: the commit journal is unusable")

// verifyFiles checks the log's files while no job can change them, and reacts. The caller has taken a holdJob for j.
func (l *Log) verifyFiles(j *job) {
	s := l.shard
	if l.metaLock.lock(j) != nil {
		return
	}
	defer l.metaLock.unlock(s)
	if l.space.resizing.lock(j) != nil {
		return
	}
	found := statLogs(j, []*Log{l}, (*Log).allSegments)[0]
	l.space.resizing.unlock(s)
	if j.abandoned || !s.holds(l) || l.usable() != nil {
		return
	}
	for i, v := range slices.Backward(found.segments) { // a poisoned log needs no report for each segment
		f := v.file
		switch err := f.change(found.status[i]); {
		case err == nil:
		case !f.Sealed:
			l.fail(err)
			return
		case isMissing(found.status[i].Err):
			_ = l.noteCorruptRange(f, f.begin(), f.end(), errVanished)
		default:
			_ = l.noteCorruptRange(f, f.begin(), f.end(), record.ErrShort)
		}
	}
	if l.meta.needsRewrite(j, found.manifest, found.manifestVersion) && l.usable() == nil && !l.truncating() {
		l.metaEnded("rewriting log.meta", l.writeManifest(j))
	}
}

// failIfTruncated poisons the log if its active segment f was truncated. It precedes each extension of the file, which would
// hide that. REQUIRES: space.resizing; f is open.
func (l *Log) failIfTruncated(j *job, f *segmentFile) {
	if l.shard.options.FileCheckInterval == 0 || f != l.active || f.Bytes == 0 {
		return
	}
	files := []disk.FileStatus{{Path: f.path()}}
	j.stat(files)
	if j.abandoned || files[0].Err != nil { // a roll may be renaming it
		return
	}
	if err := changeOf(files[0], 0, f.prepared); err != nil {
		l.fail(err)
	}
}

// needsRewrite reports whether the file may have lost its content, and warns if it has. status is from a Stat that began at
// version. A different status alone proves nothing, because touch and backup tools set the times of files.
func (p *pair) needsRewrite(j *job, status disk.FileStatus, version uint64) bool {
	if !p.tampered(status, version) {
		return false
	}
	if status.Err == nil && status.Bytes > 0 {
		if p.digest == (digest{}) {
			return true
		}
		content, err := j.readFile(p.path(), status.Bytes)
		if err != nil || version != p.version {
			return false // the next check tries again
		}
		if p.digest.begins(content) {
			p.seen = status
			return false
		}
	}
	s := j.shard
	s.logger.Warn("another program has removed or changed a file; writing it again", "directory", s.options.Directory, "file", p.path())
	return true
}

// abandonJournal ends the use of a journal that the next startup would not find intact. The tail still has its entries, so
// nothing is lost.
func (s *shard) abandonJournal(j *job, change error) {
	s.fileCheck.halted = true
	err := s.closeJournal(j)
	if j.abandoned || s.closing {
		return
	}
	cause := fmt.Errorf("%w: %v", ErrJournalChanged, change) // no ErrCorrupt, because the logs need no replacement
	s.logger.Error("another program has removed or changed the commit journal: every log of the shard is poisoned until the disk is reopened",
		"shard", s.number, "error", change)
	if err != nil {
		s.logger.Error("cannot save the entries of a removed or changed commit journal: acknowledged records may be lost", "shard", s.number, "error", err)
	}
	s.failDisk(cause)
	s.failLogs(cause)
}

// closeJournal makes all batches durable in their segments, and records that recovery needs no journal. REQUIRES: no log takes appends.
func (s *shard) closeJournal(j *job) error {
	if err := s.journal.trimAll(j); err != nil {
		return err
	}
	for l := range s.logs.all { // a relaxed log may have batches that are only staged
		if l.usable() != nil {
			continue
		}
		l.hold(holdJob)
		err := l.waitFlushed(j, l.next.offset)
		l.release(holdJob)
		if err != nil && l.usable() == nil {
			return err
		}
	}
	if err := cmp.Or(s.journal.trimAll(j), s.err); err != nil {
		return err
	}
	s.journal.closed = true
	return s.checkpointer.checkpointNow(j)
}

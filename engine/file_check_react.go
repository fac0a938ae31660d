package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/disk"
	"ringlog/record"
)

// What a shard does about a file that another program has changed (file_check.go):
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

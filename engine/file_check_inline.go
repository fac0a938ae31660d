package engine

import (
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// The checks of file_check.go come up to seconds after a change. Meanwhile no record may be lost, so the shard also looks up
// single open files itself, with disk.Finder:
//
//	after each write to a segment   The write fails if the file was changed. Its batches are then either not acknowledged, or
//	                                stay in the journal or the staging file, as after an I/O error.
//	before an append                The append waits for file_check_react.go if its segment, the journal or the staging file
//	                                was changed.
//
// A lookup costs far less than a write, but as much as an append. Appends therefore share a budget. Above it, a few small
// batches can still be acknowledged after a change, and accepting the loss recovers them.
//
// On a remote file system each lookup can be a request to the server. That would hold up the shard, and if the server hangs,
// no operation would be in flight to show it. There the frontiers wait for the queue of file_check.go after every append.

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

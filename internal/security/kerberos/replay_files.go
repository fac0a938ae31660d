package kerberos

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"ringlog/internal/base/fsinfo"
)

// StateSuffix names a second file, which reveals a lost or copied replay file. See docs/format/metadata.md.
const StateSuffix = ".state"

// Any other version counts as a loss of records.
const stateFormat = "version 1 lost %d waiting %t floor %d created %t medium %q\n"

// replayState is the content of that file. Times are Unix microseconds, or 0, and never decrease.
type replayState struct {
	lost    int64 // when records were last found missing
	waiting bool  // no process has run for LossWait since
	floor   int64 // see Inheritance
	created bool
	medium  fsinfo.Medium
}

// Open loads or creates the files that prevent replays after a restart.
func (c *ReplayCache) Open(path string, now time.Time) error {
	c.OpenOnDemand(path, now)
	return c.load()
}

// OpenOnDemand is Open for a node that only votes. The first Vote creates the files, or reports why they are unusable.
func (c *ReplayCache) OpenOnDemand(path string, now time.Time) {
	c.path, c.opened = path, now
	err := c.readState()
	if c.hadState = !errors.Is(err, fs.ErrNotExist); c.hadState && (err != nil || c.state.waiting) {
		c.noteLoss()
	}
	_, err = os.Stat(path)
	if c.used = c.state.created || !errors.Is(err, fs.ErrNotExist); c.used && c.load() != nil {
		c.noteLoss()
	}
}

// Close closes the file, unless the disk hangs. c may be nil.
func (c *ReplayCache) Close() {
	if c == nil || !c.files.TryLock() {
		return
	}
	defer c.files.Unlock()
	if c.marks != nil {
		c.marks.file.Close()
	}
}

// load sets c.marks, if necessary.
func (c *ReplayCache) load() error {
	c.files.Lock()
	defer c.files.Unlock()
	if c.marks != nil {
		return nil
	}
	file, err := os.OpenFile(c.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	marks, err := loadMarks(file, c.detectLoss)
	if err == nil {
		c.state.created, c.state.medium = true, fsinfo.MediumOf(c.path)
		err = c.writeState()
	}
	if err != nil {
		file.Close()
		return err
	}
	c.marks, c.used = marks, true
	return nil
}

func (c *ReplayCache) detectLoss(damaged, filled bool, latest int64) error {
	c.recorded = latest
	stateMissing := !c.hadState && (filled || latest > 0)
	if _, copied := c.state.medium.Compare(fsinfo.MediumOf(c.path)); copied || c.state.created && damaged || stateMissing || c.lostAtStart {
		c.noteLoss()
		return c.writeState()
	}
	return nil
}

func (c *ReplayCache) readState() error {
	text, err := os.ReadFile(c.path + StateSuffix)
	if s := &c.state; err == nil {
		_, err = fmt.Sscanf(string(text), stateFormat, &s.lost, &s.waiting, &s.floor, &s.created, &s.medium)
	}
	return err
}

// writeState overwrites in place, which works on a full disk.
func (c *ReplayCache) writeState() error {
	dir, err := os.Open(filepath.Dir(c.path))
	if err != nil {
		return err
	}
	defer dir.Close()
	file, err := os.OpenFile(c.path+StateSuffix, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	s := c.state
	_, err = fmt.Fprintf(file, stateFormat, s.lost, s.waiting, s.floor, s.created, s.medium)
	return errors.Join(err, file.Sync(), file.Close(), dir.Sync())
}

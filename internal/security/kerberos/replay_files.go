package kerberos

import (
	"cmp"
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
const stateFormat = "version 1 lost %d created %t medium %q\n"

// Open loads or creates the files that prevent replays after a restart.
func (c *ReplayCache) Open(path string, now time.Time) error {
	c.OpenOnDemand(path, now)
	_, err := c.load()
	return err
}

// OpenOnDemand is Open for a node that only votes. The first Vote loads or creates the files.
func (c *ReplayCache) OpenOnDemand(path string, now time.Time) { c.path, c.opened = path, now }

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

// MarkLost declares that records from before startup may be missing. After an error, that holds only until a restart.
func (c *ReplayCache) MarkLost() error {
	c.files.Lock()
	defer c.files.Unlock()
	c.lost = c.opened
	return c.writeState()
}

// MarkJoined moves the time of startup to the end of a wait for the cluster. Call it before the first login or Vote.
func (c *ReplayCache) MarkJoined(now time.Time) { c.opened = now }

// History bounds the timestamps of logins from before startup. Without such logins, a bound is long past.
type History struct {
	Used     bool      // the node has, or once had, a replay file
	Recorded time.Time // for the logins in that file
	Lost     time.Time // for the logins whose records may be missing
}

// History reads the files even if GSSAPI has been disabled since. c may be nil.
func (c *ReplayCache) History(now time.Time) (h History) {
	if c == nil {
		return h
	}
	limit := c.startedAt(now).Add(leadMax)
	c.files.Lock()
	state, _ := c.readState() // load handles a damaged state
	lost := cmp.Or(c.lost, time.UnixMicro(state.lost))
	c.files.Unlock()
	if _, err := os.Stat(c.path); state.created || !errors.Is(err, fs.ErrNotExist) {
		if lost, err = c.load(); err != nil {
			return History{Used: true, Lost: limit}
		}
		var latest int64
		for i := range c.marks.slots {
			latest = max(latest, c.marks.slots[i].atStart)
		}
		h = History{Used: true, Recorded: time.UnixMicro(min(latest, limit.UnixMicro()))}
	}
	h.Lost = c.lostUntil(lost, c.startedAt(now))
	return h
}

// lostUntil returns the latest timestamp that a loss can have affected.
func (c *ReplayCache) lostUntil(lost, started time.Time) time.Time {
	return started.Add(leadMax - max(c.opened.Sub(lost), 0))
}

// load sets c.marks, if necessary, and returns c.lost.
func (c *ReplayCache) load() (time.Time, error) {
	c.files.Lock()
	defer c.files.Unlock()
	if c.marks != nil {
		if c.lost.After(c.opened) && time.Since(c.opened) > leadMax { // the clock was ahead; do not wait again at each restart
			c.lost = c.opened
			return c.lost, c.writeState()
		}
		return c.lost, nil
	}
	file, err := os.OpenFile(c.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return c.lost, err
	}
	marks, err := loadMarks(file, c.detectLoss)
	if err == nil {
		err = c.writeState()
	}
	if err != nil {
		file.Close()
		return c.lost, err
	}
	c.marks = marks
	return c.lost, nil
}

type replayState struct {
	lost    int64
	created bool
	medium  fsinfo.Medium
}

func (c *ReplayCache) readState() (state replayState, err error) {
	text, err := os.ReadFile(c.path + StateSuffix)
	if err == nil {
		_, err = fmt.Sscanf(string(text), stateFormat, &state.lost, &state.created, &state.medium)
	}
	return state, err
}

func (c *ReplayCache) detectLoss(damaged, used bool) error {
	state, err := c.readState()
	if errors.Is(err, fs.ErrNotExist) && !used {
		return nil // the first use of Kerberos
	}
	if _, copied := state.medium.Compare(fsinfo.MediumOf(c.path)); err != nil || state.created && damaged || copied {
		c.lost = c.opened
		return c.writeState()
	}
	if c.lost.IsZero() {
		c.lost = time.UnixMicro(state.lost)
	}
	return nil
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
	_, err = os.Stat(c.path)
	created := !errors.Is(err, fs.ErrNotExist)
	_, err = fmt.Fprintf(file, stateFormat, max(c.lost.UnixMicro(), 0), created, fsinfo.MediumOf(c.path))
	return errors.Join(err, file.Sync(), file.Close(), dir.Sync())
}

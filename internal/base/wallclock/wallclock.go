// Package wallclock is the one source of a node's wall clock. Tests can offset it in a running process, so that they
// never set the clock of the machine.
package wallclock

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// Variable is the environment variable that names an offset file. The file holds a duration such as "192h" or "-30m".
// A missing or empty file is no offset.
const Variable = "RINGLOG_TEST_CLOCK_FILE"

// synchronizedSuffix follows the duration in the file of a clock that counts as synchronized.
const synchronizedSuffix = " synchronized"

// pollInterval is how often Follow reads the offset file.
const pollInterval = 50 * time.Millisecond

// Clock is the system's wall clock plus an offset for tests.
type Clock struct {
	opened time.Time
	path   string
	log    *slog.Logger
	offset atomic.Int64 // a time.Duration
	// synchronized says that the file has synchronizedSuffix.
	synchronized atomic.Bool
}

// Open returns a clock with the offset in the file at path, or the system's clock if path is empty.
func Open(path string, log *slog.Logger) (*Clock, error) {
	c := &Clock{opened: time.Now(), path: path, log: log}
	if path == "" {
		return c, nil
	}
	log.Warn("a test file controls this node's clock: never use this in production", "variable", Variable, "file", path)
	return c, c.read()
}

// Read returns the time in Unix milliseconds, which jumps when the clock is set, and the milliseconds since Open, which do not.
func (c *Clock) Read() (wallMillis, monotonicMillis int64) {
	now := time.Now()
	return now.UnixMilli() + time.Duration(c.offset.Load()).Milliseconds(), now.Sub(c.opened).Milliseconds()
}

// Synchronized reports whether a time service keeps the clock correct. With an offset file, only that file decides.
func (c *Clock) Synchronized() bool {
	if c.path == "" {
		return kernelSynchronized()
	}
	return c.synchronized.Load()
}

// Follow applies changes of the offset file until stop is closed. Without a file it returns at once.
func (c *Clock) Follow(stop <-chan struct{}) {
	if c.path == "" {
		return
	}
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-stop:
			return
		case <-ticker.C:
			_ = c.read() // an unreadable file leaves the offset as it is
		}
	}
}

func (c *Clock) read() error {
	content, err := os.ReadFile(c.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", Variable, err)
	}
	var offset time.Duration
	text, synchronized := strings.CutSuffix(strings.TrimSpace(string(content)), synchronizedSuffix)
	if text != "" {
		if offset, err = time.ParseDuration(text); err != nil {
			return fmt.Errorf("%s: %s: %w", Variable, c.path, err)
		}
	}
	if c.offset.Load() != int64(offset) {
		c.synchronized.Store(false) // first, as the kernel does when the clock is set
		c.offset.Store(int64(offset))
		c.log.Warn("this node's clock is offset for a test", "offset", offset, "file", c.path)
	}
	c.synchronized.Store(synchronized)
	return nil
}

// WriteOffset replaces the offset file atomically. The clock then counts as not synchronized.
func WriteOffset(path string, offset time.Duration) error { return replace(path, offset.String()) }

// WriteSynchronizedOffset is WriteOffset for time that has really passed.
func WriteSynchronizedOffset(path string, offset time.Duration) error {
	return replace(path, offset.String()+synchronizedSuffix)
}

func replace(path, text string) error {
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

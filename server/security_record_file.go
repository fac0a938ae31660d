package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"ringlog/internal/base/ratelog"
	"ringlog/server/internal/nodedir"
)

// securityRetryInterval is how soon a disk that was full or offline gets the file.
const securityRetryInterval = 5 * time.Second

// errSecurityLookup means that a directory may or may not have the file.
var errSecurityLookup = errors.New("cannot look up " + nodedir.Security)

// readSecurityFile returns nil if the file is known not to exist.
func readSecurityFile(dir string) (securityRecord, error) {
	path := filepath.Join(dir, nodedir.Security)
	if _, err := within(probeTimeout, func() (os.FileInfo, error) { return os.Lstat(path) }); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("%w in %s: %w", errSecurityLookup, dir, err)
	}
	text, err := within(probeTimeout, func() (string, error) { return nodedir.ReadSmall(path) })
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	record, ok := decodeSecurityFile(text)
	if !ok {
		return nil, fmt.Errorf("%s is corrupt or from a newer release", path)
	}
	return record, nil
}

// readSecurityFiles takes a failing disk offline, so the disk is checked when it returns.
func (set *diskSet) readSecurityFiles() (c securityCopies, err error) {
	if c.primary, err = readSecurityFile(set.config.DataDir); err != nil {
		return c, unknownSecurity(err)
	}
	c.restored = set.found.empty || set.found.metadataIsCopy()
	for i := range set.disks {
		d := &set.disks[i]
		if d.metadata {
			continue
		}
		readable := d.err == nil || errors.Is(d.err, errUnlisted) || errors.Is(d.err, errRejected)
		if readable {
			record, err := readSecurityFile(d.path)
			if errors.Is(err, errSecurityLookup) {
				readable, err = false, d.settle(cmp.Or(d.err, err))
			}
			c.witnesses, c.corrupt = latestOf(c.witnesses, record), errors.Join(c.corrupt, err)
		}
		if !readable && d.err != nil {
			c.offline = fmt.Errorf("the disk %s is offline: %w", d.path, d.err)
		}
	}
	for _, d := range set.drained {
		record, err := readSecurityFile(d.path)
		c.witnesses, c.corrupt = latestOf(c.witnesses, record), errors.Join(c.corrupt, err)
	}
	return c, nil
}

// stageSecurity merges the copies that a move of the metadata deletes and replaces.
func stageSecurity(staging, source, target string) error {
	from, fromErr := readSecurityFile(source)
	to, toErr := readSecurityFile(target)
	switch merged, damage := latestOf(from, to), errors.Join(fromErr, toErr); {
	case damage != nil:
		return unknownSecurity(damage)
	case len(merged) > 0:
		return nodedir.WriteFile(filepath.Join(staging, nodedir.Security), encodeSecurityFile(merged, false))
	}
	return nil
}

// writeSecurityFile never leaves an empty file, even on a full disk.
func writeSecurityFile(dir, text string) error {
	return nodedir.ReplaceOrOverwrite(dir, nodedir.Security, text)
}

// securitySaver returns a function that writes the guard's record to every directory, now or once that is possible.
// The function fails unless the metadata directory has the record.
func (set *diskSet) securitySaver() func() error {
	writers := sync.OnceValue(func() []func() error {
		logger := ratelog.New(set.config.Logger, time.Minute)
		all := []func() error{set.keepSecurityFile(set.config.DataDir, logger, func() *nodedir.Dir { return set.metadata })}
		for i := range set.disks {
			if d := &set.disks[i]; !d.metadata {
				all = append(all, set.keepSecurityFile(d.path, logger, set.locks[i].Load))
			}
		}
		return all
	})
	return func() error {
		if err := writers()[0](); err != nil {
			return err
		}
		for _, write := range writers()[1:] {
			_, _ = within(probeTimeout, func() (struct{}, error) { return struct{}{}, write() })
		}
		return nil
	}
}

// keepSecurityFile starts the writer of one directory. flush makes one attempt.
func (set *diskSet) keepSecurityFile(dir string, logger *ratelog.Logger, lockOf func() *nodedir.Dir) (flush func() error) {
	var mu sync.Mutex
	var writtenTo *nodedir.Dir // a disk that returns or is replaced has another lock
	var written string
	write := func() error {
		mu.Lock()
		defer mu.Unlock()
		lock, text := lockOf(), set.guard.fileText()
		if lock != nil && lock == writtenTo && text == written {
			return nil
		}
		if !lock.Mounted() || ended(set.life.stopping) {
			return fmt.Errorf("%s is offline", dir)
		}
		if err := writeSecurityFile(dir, text); err != nil {
			logger.Warn("cannot record this node's security on a disk; retrying", "directory", dir, "error", err)
			return err
		}
		writtenTo, written = lock, text
		return nil
	}
	go func() { // not in set.life.background: a frozen disk must not delay a shutdown
		for {
			select {
			case <-set.life.stopping:
				return
			case <-time.After(securityRetryInterval):
				_ = write()
			}
		}
	}()
	return write
}

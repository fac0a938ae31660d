package server

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/internal/base/ratelog"
)

const (
	// securityName is the file, in each directory, with the node's securityRecord. See docs/format/disks.md.
	securityName   = "ringlog.security"
	securityHeader = "ringlog security 1\n"
	// securityRetryInterval is how soon a disk that was full or offline gets the file.
	securityRetryInterval = 5 * time.Second
)

// errSecurityLookup means that a directory may or may not have the file.
var errSecurityLookup = errors.New("cannot look up " + securityName)

func securityFileText(record string) string {
	text := securityHeader + record + "\n"
	return fmt.Sprintf("%s%08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// readSecurityFile returns nil if the file is known not to exist.
func readSecurityFile(dir string) (securityRecord, error) {
	path := filepath.Join(dir, securityName)
	if _, err := within(probeTimeout, func() (os.FileInfo, error) { return os.Lstat(path) }); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("%w in %s: %w", errSecurityLookup, dir, err)
	}
	text, err := within(probeTimeout, func() (string, error) { return readProperties(path) })
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	record, _, _ := strings.Cut(strings.TrimPrefix(text, securityHeader), "\n")
	if !strings.HasPrefix(text, securityFileText(record)) {
		return nil, fmt.Errorf("%s is corrupt or from a newer release", path)
	}
	return parseSecurityRecord(splitList(record)), nil
}

// readSecurityFiles merges the intact copies. It takes a failing disk offline, so the disk is checked when it returns.
func (s *Server) readSecurityFiles() (merged securityRecord, damage error) {
	merged, damage = readSecurityFile(s.config.DataDir)
	if s.disks == nil {
		return merged, damage
	}
	for i := range s.disks.disks {
		if d := &s.disks.disks[i]; !d.metadata && (d.err == nil || errors.Is(d.err, errUnlisted) || errors.Is(d.err, errRejected)) {
			record, err := readSecurityFile(d.path)
			if errors.Is(err, errSecurityLookup) {
				err = d.settle(cmp.Or(d.err, err))
			}
			merged, damage = latestOf(merged, record), errors.Join(damage, err)
		}
	}
	for _, d := range s.disks.drained {
		record, err := readSecurityFile(d.path)
		merged, damage = latestOf(merged, record), errors.Join(damage, err)
	}
	return merged, damage
}

// stageSecurity merges the copies that a move of the metadata deletes and replaces.
func stageSecurity(staging, source, target string) error {
	from, fromErr := readSecurityFile(source)
	to, toErr := readSecurityFile(target)
	switch merged, damage := latestOf(from, to), errors.Join(fromErr, toErr); {
	case errors.Is(damage, errSecurityLookup):
		return damage
	case len(merged) > 0:
		return writeFile(filepath.Join(staging, securityName), securityFileText(merged.String()))
	case damage != nil: // it stays corrupt, and startup looks for another copy
		return writeFile(filepath.Join(staging, securityName), "")
	}
	return nil
}

// writeSecurityFile overwrites the file if it cannot replace it, as on a full disk. It never leaves an empty one.
func writeSecurityFile(dir, record string) error {
	path, text := filepath.Join(dir, securityName), securityFileText(record)
	cause := replaceFile(dir, securityName, text) // even if it has this text, which an interrupted attempt may not have synced
	if cause == nil {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return cause
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Sync(), file.Close(), syncDirectory(dir))
}

// securitySaver returns a function that writes the guard's record to every directory, now or once that is possible.
// The function fails if no directory has the record yet.
func (s *Server) securitySaver() func() error {
	writers := sync.OnceValue(func() []func() error {
		logger := ratelog.New(s.config.Logger, time.Minute)
		all := []func() error{s.keepSecurityFile(s.config.DataDir, logger, func() *directoryLock { return s.lock })}
		if s.disks == nil {
			return all
		}
		for i := range s.disks.disks {
			if d := &s.disks.disks[i]; !d.metadata {
				all = append(all, s.keepSecurityFile(d.path, logger, s.disks.locks[i].Load))
			}
		}
		return all
	})
	return func() error {
		var errs []error
		for _, flush := range writers() {
			errs = append(errs, flush())
		}
		if slices.Contains(errs, nil) {
			return nil
		}
		return errors.Join(errs...)
	}
}

// keepSecurityFile starts the writer of one directory. flush makes one attempt.
func (s *Server) keepSecurityFile(dir string, logger *ratelog.Logger, lockOf func() *directoryLock) (flush func() error) {
	var mu sync.Mutex
	var writtenTo *directoryLock // a disk that returns or is replaced has another lock
	var written string
	write := func() error {
		mu.Lock()
		defer mu.Unlock()
		lock, record := lockOf(), s.guard.fileRecord()
		if lock != nil && lock == writtenTo && record == written {
			return nil
		}
		if lock == nil || !lock.stands() || ended(s.stopping) {
			return fmt.Errorf("%s is offline", dir)
		}
		if err := writeSecurityFile(dir, record); err != nil {
			logger.Warn("cannot record this node's security on a disk; retrying", "directory", dir, "error", err)
			return err
		}
		writtenTo, written = lock, record
		return nil
	}
	go func() { // not in s.background: a frozen disk must not delay a shutdown
		for {
			select {
			case <-s.stopping:
				return
			case <-time.After(securityRetryInterval):
				_ = write()
			}
		}
	}()
	return func() error {
		_, err := within(probeTimeout, func() (struct{}, error) { return struct{}{}, write() })
		return err
	}
}

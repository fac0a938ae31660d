package server

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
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

func securityFileText(record string) string {
	text := securityHeader + record + "\n"
	return fmt.Sprintf("%s%08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// readSecurityFile fails only for a file that is known to exist, so a failed disk never stops a node that has none.
func readSecurityFile(dir string) (securityRecord, error) {
	path := filepath.Join(dir, securityName)
	if _, err := within(probeTimeout, func() (os.FileInfo, error) { return os.Lstat(path) }); err != nil {
		return nil, nil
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

// writeSecurityFile overwrites the file if it cannot replace it, as on a full disk. It never leaves an empty one.
func writeSecurityFile(dir, record string) error {
	path, text := filepath.Join(dir, securityName), securityFileText(record)
	if old, _ := readProperties(path); old == text {
		return nil
	}
	cause := replaceFile(dir, securityName, text)
	if cause == nil {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return cause
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Sync(), file.Close())
}

// securitySaver returns a function that writes the guard's record to every directory, now or once that is possible.
func (s *Server) securitySaver() func() {
	writers := sync.OnceValue(func() []func() {
		logger := ratelog.New(s.config.Logger, time.Minute)
		all := []func(){s.keepSecurityFile(s.config.DataDir, logger, func() *directoryLock { return s.lock })}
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
	return func() {
		for _, flush := range writers() {
			flush()
		}
	}
}

// keepSecurityFile starts the writer of one directory. flush waits for one complete attempt.
func (s *Server) keepSecurityFile(dir string, logger *ratelog.Logger, lockOf func() *directoryLock) (flush func()) {
	wake := make(chan struct{})
	go func() { // not in s.background: a frozen disk must not delay a shutdown
		var writtenTo *directoryLock // a disk that returns or is replaced has another lock
		var written string
		for {
			select {
			case <-s.stopping:
				return
			case <-wake:
			case <-time.After(securityRetryInterval):
			}
			if lock, record := lockOf(), s.guard.fileRecord(); lock != nil && (lock != writtenTo || record != written) && lock.stands() {
				if err := writeSecurityFile(dir, record); err != nil {
					logger.Warn("cannot record this node's security on a disk; retrying", "directory", dir, "error", err)
				} else {
					writtenTo, written = lock, record
				}
			}
		}
	}()
	return func() {
		for range 2 { // the writer takes the second signal when it has handled the first
			select {
			case wake <- struct{}{}:
			case <-s.stopping:
			case <-time.After(probeTimeout):
				return
			}
		}
	}
}

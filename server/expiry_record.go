package server

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"ringlog/cluster/expiry"
	"ringlog/server/internal/nodedir"
)

const (
	// expiryVersion is that of a file with the broker's own settings. Version 1 has none.
	expiryVersion = 2
	// recordInterval is how old the stored time is at most while the broker runs.
	recordInterval = time.Minute
)

// expiryFile is the content of ringlog.expiry. Older releases ignore the file.
type expiryFile struct {
	Version int `json:"version"`
	expiry.Record
}

// newExpiryFile takes the lowest version that holds the record, so that a node can roll back before finalization.
func newExpiryFile(record expiry.Record) expiryFile {
	if len(record.Settings) == 0 {
		return expiryFile{1, record}
	}
	return expiryFile{expiryVersion, record}
}

func decodeExpiryFile(text string) (expiry.Record, error) {
	var file expiryFile
	if err := json.Unmarshal([]byte(text), &file); err != nil {
		return expiry.Record{}, err
	}
	if file.Version < 1 || file.Version > expiryVersion || file.Millis < 0 || file.WaitedMillis < 0 {
		return expiry.Record{}, errors.New("unknown version or invalid time")
	}
	return file.Record, nil
}

// readExpiryRecord falls back to the time of the lock file, which every release writes at startup and at a clean shutdown.
func (s *Server) readExpiryRecord() (record expiry.Record) {
	path := filepath.Join(s.config.DataDir, nodedir.Expiry)
	text, err := nodedir.ReadSmall(path)
	if err == nil {
		if record, err = decodeExpiryFile(text); err == nil {
			return record
		}
	}
	lock, lockErr := os.Stat(filepath.Join(s.config.DataDir, nodedir.LockName))
	if lockErr != nil {
		return record
	}
	if !errors.Is(err, fs.ErrNotExist) {
		s.config.Logger.Warn("cannot read the time of the last run; using that of the lock file", "file", path, "error", err)
	}
	return expiry.Record{Millis: lock.ModTime().UnixMilli()}
}

// storeExpiryRecords runs until shutdown.
func (s *Server) storeExpiryRecords(failing bool) {
	ticker := time.NewTicker(recordInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.expiry.changed:
		case <-ticker.C:
		case <-s.stopping:
			if len(s.expiry.changed) == 0 {
				return
			}
			continue
		}
		failing = !s.storeExpiryRecord(failing)
	}
}

// storeExpiryRecord logs a failure unless quiet is set. It leaves an older time, which at worst causes a wait after a restart.
func (s *Server) storeExpiryRecord(quiet bool) (ok bool) {
	text, err := json.Marshal(newExpiryFile(*s.expiry.record.Load()))
	if err == nil {
		err = s.lock.Replace(nodedir.Expiry, string(text)+"\n")
	}
	if err != nil && !quiet {
		s.config.Logger.Warn("cannot store the current time for the next run", "error", err)
	}
	return err == nil
}

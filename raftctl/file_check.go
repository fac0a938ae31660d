package raftctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"ringlog/raftctl/raftnode"
)

// bbolt goes on committing to a file that has lost its name, and the next startup would find none of that. A removed file
// is still whole, so it is copied back. A file that was replaced, truncated or overwritten is an error.

// openedFile is the file that bbolt has open.
type openedFile struct {
	file *os.File
	info fs.FileInfo // when it was opened; the file only grows
	// checkedAt is the modification time that CheckFile has last seen.
	checkedAt time.Time
}

func (o *openedFile) truncated() bool {
	info, err := o.file.Stat()
	return err == nil && info.Size() < o.info.Size()
}

// openDatabase opens the file at s.path for writing. After an error, s is unchanged.
func (s *store) openDatabase() error {
	var opened openedFile
	options := &bbolt.Options{Timeout: lockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
	options.OpenFile = func(path string, flag int, mode os.FileMode) (_ *os.File, err error) {
		opened.file, err = os.OpenFile(path, flag, mode)
		return opened.file, err
	}
	return guard(func() error {
		db, err := bbolt.Open(s.path, 0o600, options)
		if err != nil {
			return err
		}
		if opened.info, err = opened.file.Stat(); err != nil {
			return errors.Join(err, db.Close())
		}
		s.db = db
		s.opened.Store(&opened)
		return nil
	})
}

// CheckFile writes the metadata's file again if another program has removed it. It returns ErrFileChanged if that fails, or
// if the file was changed otherwise. The caller has verified that the directory is still mounted. Calls must not overlap.
func (c *Controller) CheckFile() error {
	s := c.loop.store
	opened := s.opened.Load()
	switch named, err := os.Stat(s.path); {
	case errors.Is(err, fs.ErrNotExist):
		return c.restoreFile()
	case err != nil: // the next write reports a failing disk
	case !os.SameFile(named, opened.info):
		return fmt.Errorf("%w: %s was replaced", ErrFileChanged, s.path)
	case opened.truncated():
		return fmt.Errorf("%w: %s was truncated", ErrFileChanged, s.path)
	case !named.ModTime().Equal(opened.checkedAt):
		opened.checkedAt = named.ModTime()
		if err := c.onStore(s.checkTransaction); errors.Is(err, ErrFileChanged) {
			return err
		}
	}
	return nil
}

// onStore calls use on the goroutine that owns the store.
func (c *Controller) onStore(use func() error) error {
	result := make(chan error, 1)
	if err := c.input(context.Background(), func(*raftnode.Node) { result <- use() }); err != nil {
		return err
	}
	return <-result
}

func (s *store) checkTransaction() error {
	return s.view(func(tx *bbolt.Tx) error { return s.expectTransaction(tx.ID()) })
}

// expectTransaction fails if the file's last transaction is not the last one of this store, as after a backup was copied over it.
func (s *store) expectTransaction(last int) error {
	if s.transaction != 0 && last != s.transaction {
		return fmt.Errorf("%w: it was overwritten", ErrFileChanged)
	}
	return nil
}

func (c *Controller) restoreFile() error {
	s := c.loop.store
	if err := c.onStore(s.restore); err != nil {
		return fmt.Errorf("%w: %s was removed, and cannot be written again: %w", ErrFileChanged, s.path, err)
	}
	c.log.Warn("another program has removed the metadata's file; it was written again", "file", s.path)
	return nil
}

// restore copies the open file to its path, and goes on with the copy.
func (s *store) restore() error {
	old, temporary := s.db, s.path+".new"
	from := s.opened.Load().file
	info, err := from.Stat()
	if err != nil {
		return err
	}
	if err := writeCopy(io.NewSectionReader(from, 0, info.Size()), temporary); err != nil {
		return err
	}
	if err := commitStore(filepath.Dir(s.path)); err != nil {
		return err
	}
	if err := s.openDatabase(); err != nil {
		return err
	}
	return old.Close()
}

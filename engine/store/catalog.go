package store

import (
	"errors"
	"sync"

	"ringlog/engine/storedir"
)

// catalog is the stored list of logs. Changes that arrive during a commit form a group, which one of their callers commits next.
type catalog struct {
	dir    string
	writer *storedir.Writer

	committing sync.Mutex
	err        error // of a failed fsync, which must not be retried; under committing

	mutex sync.Mutex
	next  *changeGroup // nil while no change waits
}

// changeGroup is the changes that share a commit.
type changeGroup struct {
	changes storedir.Catalog
	done    chan struct{}
	err     error
}

func (c *catalog) open(dir string) (err error) {
	c.dir = dir
	c.writer, err = storedir.OpenWriter(dir)
	return translate(err)
}

func (c *catalog) close() error {
	if c.writer == nil {
		return nil
	}
	return translate(c.writer.Close())
}

func (c *catalog) entry(name string) storedir.Entry { return c.writer.Entry(name) }

// forget drops the entry of a deleted log from the next rewrite.
func (c *catalog) forget(name string) { c.writer.Forget(name) }

// put stores an entry durably. After any error but storedir.ErrUnsynced, nothing has changed. Calls for one name must not overlap.
func (c *catalog) put(name string, entry storedir.Entry) error {
	group, first := c.join(name, entry)
	if first {
		c.committing.Lock()
		c.mutex.Lock()
		c.next = nil
		c.mutex.Unlock()
		group.err = c.commit(group.changes)
		c.committing.Unlock()
		close(group.done)
	}
	<-group.done
	if group.err == nil || len(group.changes) == 1 {
		return group.err
	}
	// On a full disk, a large change must not make a deletion fail.
	c.committing.Lock()
	defer c.committing.Unlock()
	return c.commit(storedir.Catalog{name: entry})
}

// join adds a change to the next group, and reports whether it is the first.
func (c *catalog) join(name string, entry storedir.Entry) (group *changeGroup, first bool) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if first = c.next == nil; first {
		c.next = &changeGroup{changes: storedir.Catalog{}, done: make(chan struct{})}
	}
	c.next.changes[name] = entry
	return c.next, first
}

// restore is storedir.Writer.Restore.
func (c *catalog) restore() (restored bool, err error) {
	c.committing.Lock()
	defer c.committing.Unlock()
	if c.err != nil {
		return false, nil
	}
	restored, err = c.writer.Restore()
	if errors.Is(err, storedir.ErrUnsynced) {
		c.err = diskFailed(err)
	}
	return restored, err
}

// commit stores changes. The caller holds committing.
func (c *catalog) commit(changes storedir.Catalog) error {
	if c.err != nil {
		return c.err
	}
	err := c.writer.Commit(changes)
	if errors.Is(err, storedir.ErrUnsynced) {
		c.err = diskFailed(err)
		return c.err
	}
	return translate(err)
}

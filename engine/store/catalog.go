package store

import (
	"errors"
	"maps"
	"sync"

	"ringlog/internal/storedir"
)

// catalog is the stored list of logs. It replaces its map instead of changing it.
type catalog struct {
	dir     string
	mutex   sync.Mutex
	entries storedir.Catalog
	err     error // of a failed fsync, which must not be retried
}

func (c *catalog) entry(name string) storedir.Entry {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.entries[name]
}

// put stores an entry durably. After any error but storedir.ErrUnsynced, nothing has changed.
func (c *catalog) put(name string, entry storedir.Entry) error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.err != nil {
		return c.err
	}
	next := maps.Clone(c.entries)
	next[name] = entry
	err := next.Write(c.dir)
	if errors.Is(err, storedir.ErrUnsynced) {
		c.err = diskFailed(err)
		return c.err
	}
	if err == nil {
		c.entries = next
	}
	return translate(err)
}

// forget drops the entry of a deleted log from the next write.
func (c *catalog) forget(name string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.entries = maps.Clone(c.entries)
	delete(c.entries, name)
}

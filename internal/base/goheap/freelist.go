package goheap

import (
	"slices"
	"sync"
)

// FreeList is a sync.Pool for objects of a megabyte or more. A sync.Pool keeps one for each processor on which its user
// has run; a FreeList only as many as were in use at once. It drops those that stay unused from one garbage collection to
// the next. The zero value is ready.
type FreeList[T any] struct {
	mu      sync.Mutex
	idle    []*T // the most recently used is last
	unused  int  // how many have been idle since the last trim
	watched bool // trim will be called
}

// Get returns an idle object, or a new zero one.
func (l *FreeList[T]) Get() *T {
	if object := l.pop(); object != nil {
		return object
	}
	return new(T)
}

func (l *FreeList[T]) pop() (object *T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := len(l.idle) - 1; last >= 0 {
		object, l.idle[last] = l.idle[last], nil
		l.idle, l.unused = l.idle[:last], min(l.unused, last)
	}
	return object
}

// Put takes an object that the caller no longer uses.
func (l *FreeList[T]) Put(object *T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle = append(l.idle, object)
	if !l.watched {
		l.watched = true
		afterEachGC(l.trim)
	}
}

func (l *FreeList[T]) trim() (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle = slices.Delete(l.idle, 0, l.unused)
	l.unused, l.watched = len(l.idle), len(l.idle) > 0
	return l.watched
}

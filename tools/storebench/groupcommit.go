package main

import (
	"runtime"
	"sync"
)

// groupCommit lets concurrent writers share a log that needs consecutive indexes from one caller. The first writer to
// join a batch writes it, so a lone writer never waits for another goroutine.
type groupCommit struct {
	// write durably stores records at the indexes from first, which start at 1.
	write func(first uint64, records [][]byte) error

	mu   sync.Mutex
	open *batch

	writing sync.Mutex
	last    uint64
}

type batch struct {
	records [][]byte
	done    chan struct{}
	err     error
}

func (g *groupCommit) append(record []byte) error {
	b, first := g.join(record)
	if first {
		g.commit(b)
	}
	<-b.done
	return b.err
}

// commit waits for the write in progress, and then closes and writes the open batch.
func (g *groupCommit) commit(b *batch) {
	if !g.writing.TryLock() {
		g.writing.Lock()
		runtime.Gosched() // the previous batch's writers have just woken up, and can still join
	}
	defer g.writing.Unlock()
	g.mu.Lock()
	g.open = nil
	g.mu.Unlock()
	if b.err = g.write(g.last+1, b.records); b.err == nil {
		g.last += uint64(len(b.records))
	}
	close(b.done)
}

func (g *groupCommit) join(record []byte) (_ *batch, first bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if first = g.open == nil; first {
		g.open = &batch{done: make(chan struct{})}
	}
	g.open.records = append(g.open.records, record)
	return g.open, first
}

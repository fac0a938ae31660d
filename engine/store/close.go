package store

// The engine waits for the end of a shortage of disk space or file descriptors, because it cannot take back an append or
// a truncation that it has begun. So the store does not begin a truncation during a shortage, and Close interrupts what
// still waits. For the interrupted calls that is like a crash.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"ringlog/internal/base/datadir"
	"ringlog/internal/base/pacing"
)

const (
	// shortageTimeout is how long Close waits for the calls in progress before a shortage makes it interrupt them.
	shortageTimeout = time.Second
	shortagePoll    = 100 * time.Millisecond
	// cutDescriptors is how many files a truncation or a reset has open at a time.
	cutDescriptors = 4
)

// Close completes the appends in progress and releases the directory. Methods and waiting iterators then return
// [ErrClosed], and further calls of Close nil.
//
// It does not wait for disk space or file descriptors. Calls that need them fail, and so does Close if it has interrupted
// one or has found no descriptor. The directory is released all the same, and [Open] recovers every acknowledged record.
func (s *Store) Close() (err error) {
	s.closeOnce.Do(func() { err = s.close() })
	s.messages.flush() // last, because the handler may be waiting for the store
	return err
}

func (s *Store) close() error {
	s.beginClosing()
	s.watcher.Wait()
	var err error
	if s.engine != nil {
		err = s.closeEngine()
	}
	if s.spareRAM != nil {
		s.spareRAM.Close() // before the pools, whose buffers it may hold
	}
	for _, pool := range s.pools {
		_ = pool.Close() // it stays mapped if a failed disk still has a buffer
	}
	return errors.Join(err, s.catalog.close(), datadir.Unlock(s.lock))
}

// closeEngine returns when the engine and all calls have ended.
func (s *Store) closeEngine() error {
	_ = s.engine.TakeShortage() // an earlier one may be over
	stopped := make(chan struct{})
	go func() {
		s.stopLogs()
		close(stopped)
	}()
	shortage := s.awaitCalls(stopped)
	err := s.engine.Close(context.Background())
	<-stopped
	if last := s.engine.TakeShortage(); shortage == nil && lacksDescriptor(last) { // a full disk is routine
		shortage = last
	}
	if shortage != nil { // not ErrNoSpace, which would promise that nothing has changed
		return fmt.Errorf("store: not closed cleanly, so the next Open recovers it: %w", errors.Join(shortage, err))
	}
	return translate(err)
}

// stopLogs waits for the calls in progress, and makes later ones fail.
func (s *Store) stopLogs() {
	ctx := context.Background()
	_ = s.admin.Acquire(ctx, adminMax) // this context never ends
	defer s.admin.Release(adminMax)
	s.mutex.Lock()
	logs := s.logs
	s.logs = nil
	s.mutex.Unlock()
	for _, l := range logs {
		_ = l.gate.Acquire(ctx, exclusive)
		l.stop(ErrClosed)
		l.gate.Release(exclusive)
	}
}

// awaitCalls returns nil once stopped is closed, or the shortage that delays that.
func (s *Store) awaitCalls(stopped <-chan struct{}) error {
	for wait := shortageTimeout; ; wait = shortagePoll {
		select {
		case <-stopped:
			return nil
		case <-time.After(wait):
		}
		if shortage := s.engine.TakeShortage(); shortage != nil {
			return shortage
		}
	}
}

// prepareCut does the waiting for a truncation or a reset, while the context and Close can still cancel it. The caller holds
// the gate exclusively.
func (l *Log) prepareCut(ctx context.Context) error {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.store.closing, cancel)()
	err := awaitDescriptors(waiting)
	if err == nil {
		err = translate(l.store.engine.WriteBack(waiting, l.id))
	}
	switch {
	case err == nil || waiting.Err() == nil:
		return err
	case ctx.Err() == nil:
		return ErrClosed
	case lacksDescriptor(err):
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return ctx.Err()
}

// awaitDescriptors returns nil once enough file descriptors are free, or the shortage when the context ends.
func awaitDescriptors(ctx context.Context) error {
	for {
		err := probeDescriptors(cutDescriptors)
		if !lacksDescriptor(err) {
			return nil
		}
		if pacing.Sleep(ctx, shortagePoll) != nil {
			return translate(err)
		}
	}
}

// probeDescriptors briefly takes so many file descriptors.
func probeDescriptors(count int) error {
	for range count {
		file, err := os.Open(os.DevNull)
		if err != nil {
			return err
		}
		defer file.Close()
	}
	return nil
}

package store

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"ringlog/test/kit/loopfs"
)

// The device completes nothing during a Cut, so the kernel blocks whichever thread writes or fsyncs.
func TestContextEndsTheWaitOnAHungDisk(t *testing.T) {
	for name, portable := range map[string]bool{"default": false, "portable": true} {
		t.Run(name, func(t *testing.T) {
			disk := loopfs.NewDisk(t, loopfs.Hardware{Kind: loopfs.Ext4, VolatileCache: true}, 128<<20, 1)
			s, err := Open(t.Context(), storeOn(disk), Options{PortableIO: portable, Logger: quiet.Logger})
			must(t, err)
			defer s.Close()
			l, err := s.CreateLog(t.Context(), "events")
			must(t, err)
			appendWords(t, l, "a")
			cachedBatch(l, 0) // the engine is idle, so the next append runs inline

			result := make(chan error, 1)
			disk.Cut(func() {
				go func() { result <- abandonAppends(t.Context(), l) }()
				select {
				case err = <-result:
				case <-time.After(time.Minute):
					err = errors.New("a call has outlasted its context")
				}
			})
			must(t, err)

			expectError(t, l.AppendAt(t.Context(), 1, []byte("x")), ErrConflict)
			if err := l.AppendAt(t.Context(), 2, []byte("c")); !errors.Is(err, ErrConflict) { // its deadline may have come first
				must(t, err)
			}
			expectWords(t, l, 0, "a b c")
		})
	}
}

// abandonAppends cancels an append of "b", lets one of "c" time out, and overwrites the buffer of both.
func abandonAppends(ctx context.Context, l *Log) error {
	canceled, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for poll := time.Tick(time.Millisecond); l.log.Frontiers().Next < 2 && ctx.Err() == nil; {
			<-poll
		}
	}()
	buffer := []byte("b")
	if _, err := l.Append(canceled, buffer); !errors.Is(err, context.Canceled) {
		return fmt.Errorf("the canceled append returned %v", err)
	}
	copy(buffer, "c")
	expiring, stop := context.WithTimeout(ctx, 20*time.Millisecond)
	defer stop()
	if err := l.AppendAt(expiring, 2, buffer); !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the append with a deadline returned %v", err)
	}
	copy(buffer, "x")
	if _, end := l.Offsets(); end != 1 {
		return fmt.Errorf("the log ends at %d before its fsync", end)
	}
	return nil
}

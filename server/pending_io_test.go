package server

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/iolock"
)

func TestLockWaitsForOperationsOfAKilledBroker(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(LogsDirectory(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	ring, err := os.Open(LogsDirectory(dir))
	if err = errors.Join(err, iolock.Hold(int(ring.Fd()))); err != nil {
		t.Fatal(err)
	}
	defer ring.Close()
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		// ErrLocked would fail the startup for one hung disk of several.
		if _, err := awaitDirectory(ctx, dir, log); !errors.Is(err, iolock.ErrPending) || errors.Is(err, ErrLocked) {
			t.Fatalf("with operations in flight: %v", err)
		}
		time.AfterFunc(2*pendingIOTimeout, func() { iolock.Release(int(ring.Fd())) })
		lock, err := awaitDirectory(t.Context(), dir, log)
		if err != nil {
			t.Fatal(err)
		}
		lock.Release()
	})
}

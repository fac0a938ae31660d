package uring

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/iolock"
)

func TestRootStaysLockedUntilTheRingEnds(t *testing.T) {
	root := t.TempDir()
	closeDisk(t, open(t, root, Options{}))
	if err := iolock.Await(root, 0); err != nil {
		t.Fatalf("after Close: %v", err)
	}
	d := open(t, root, Options{})
	ring, err := unix.Dup(ownRing(d).fd) // keeps the ring alive, as a request in flight does
	if err != nil {
		t.Fatal(err)
	}
	if err := d.release(); err != nil { // closes the descriptors, as a kill does
		t.Fatal(err)
	}
	if err := iolock.Await(root, 0); !errors.Is(err, iolock.ErrPending) {
		t.Errorf("while the ring exists: %v", err)
	}
	unix.Close(ring)
	if err := iolock.Await(root, time.Minute); err != nil {
		t.Errorf("after the ring has ended: %v", err)
	}
}

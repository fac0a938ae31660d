package uring

import (
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

func TestWatchRepeatsWhileReadableOnAFullRing(t *testing.T) {
	d := open(t, t.TempDir(), Options{Entries: entriesPerWatch})
	defer closeDisk(t, d)
	readable, err := unix.Eventfd(1, unix.EFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(readable)
	for range 2 { // the second round reuses the only watch
		calls := 0
		d.Watch(readable, func() bool { calls++; d.Wake(); return calls < 3 })
		d.Watch(readable, func() bool { t.Error("a watch beyond the capacity was called"); return false })
		for range 2 * entriesPerWatch {
			d.Submit(&disk.Operation{Kind: disk.Open, Path: "missing"})
		}
		for calls < 3 || d.InFlight() > 0 {
			if _, err := d.Wait(nil, -1); err != nil {
				t.Fatal(err)
			}
		}
		must(t, d, &disk.Operation{Kind: disk.SyncDirectory, Path: "."})
		if calls != 3 {
			t.Errorf("%d calls, want 3", calls)
		}
	}
	d.Watch(readable, func() bool { return true }) // must not delay Close
	must(t, d, &disk.Operation{Kind: disk.SyncDirectory, Path: "."})
}

package uring

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

func TestBusyDiskDoesNotPoll(t *testing.T) {
	var s idleState
	s.record(idleAfter/2, true)
	s.record(idleAfter/2, true)
	if s.pollsLeft == 0 {
		t.Fatal("short timers keep an idle disk from polling")
	}
	for i := range 1000 {
		s.record(idleAfter/4, true)
		s.record(idleAfter/4, false)
		if i >= idleWakeUps && s.pollsLeft > 0 {
			t.Fatalf("still polling after %d events", i)
		}
	}
}

// awaitSleepWithoutIOWait returns once the thread blocks in a system call that Linux does not count as iowait.
func awaitSleepWithoutIOWait(t *testing.T, thread int) {
	tick := time.Tick(time.Millisecond)
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); <-tick {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/syscall", thread))
		if fields := strings.Fields(string(text)); len(fields) > 4 {
			call, _ := strconv.Atoi(fields[0])
			flags, _ := strconv.ParseUint(fields[4], 0, 64)
			if call == unix.SYS_PPOLL || call == unix.SYS_IO_URING_ENTER && flags&enterNoIOWait != 0 {
				return
			}
		}
	}
	t.Error("the idle wait counts as iowait")
}

func TestIdleWaitIsNotIOWait(t *testing.T) {
	if _, err := os.ReadFile("/proc/self/syscall"); err != nil {
		t.Skipf(noProc, err)
	}
	all := setupChoices
	defer func() { setupChoices = all }()
	for i := range all {
		setupChoices = all[i:]
		checkIdleWait(t, 0)
		checkIdleWait(t, featureNoIOWait)
	}
}

func checkIdleWait(t *testing.T, missingFeatures uint32) {
	d := open(t, t.TempDir(), Options{})
	defer closeDisk(t, d)
	ownRing(d).features &^= missingFeatures
	watched, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(watched)
	d.Watch(watched, func() bool { d.Wake(); return false })
	must(t, d, &disk.Operation{Kind: disk.SyncDirectory, Path: "."})
	thread := unix.Gettid()
	for _, wake := range []func(){d.Wake, d.Wake, func() { unix.Write(watched, []byte{7: 1}) }} {
		go func() { awaitSleepWithoutIOWait(t, thread); wake() }()
		if _, err := d.Wait(nil, -1); err != nil {
			t.Fatal(err)
		}
	}
}

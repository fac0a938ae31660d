package affinity

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/test/kit/seccomp"
)

func allowedCPUs(t *testing.T) Set {
	cpus, err := ThreadCPUs(0)
	if err != nil {
		t.Error(err)
	}
	return cpus
}

// The test holds more threads than the runtime has, so it sees the idle ones and new ones.
func TestPinningReachesNoOtherThread(t *testing.T) {
	const count = 32
	all := allowedCPUs(t)
	var held sync.WaitGroup
	held.Add(2 * count)
	for range count {
		Go(func() {
			if err := Pin("test", all[:1]); err != nil || unix.Gettid() == unix.Getpid() {
				t.Errorf("thread %d of process %d: %v", unix.Gettid(), unix.Getpid(), err)
			}
			go func() {
				runtime.LockOSThread()
				defer runtime.UnlockOSThread()
				if got := allowedCPUs(t); !slices.Equal(got, all) {
					t.Errorf("a later thread has CPU %s, want %s", got, all)
				}
				held.Done()
				held.Wait()
			}()
			held.Done()
		})
	}
	held.Wait()
}

func TestPartlyGrantedAffinityIsAnError(t *testing.T) {
	if Probe(allowedCPUs(t).With(idLimit-1), nil) == nil {
		t.Error("pinned to a CPU that does not exist")
	}
}

func TestSeccompDenialIsAnError(t *testing.T) {
	seccomp.FailCall(t, unix.SYS_MBIND, unix.EPERM)
	seccomp.FailCall(t, unix.SYS_SCHED_SETAFFINITY, unix.EPERM)
	for _, err := range []error{Pin("test", allowedCPUs(t)), Probe(allowedCPUs(t), Set{0})} {
		if !errors.Is(err, unix.EPERM) {
			t.Errorf("got %v, want EPERM", err)
		}
	}
}

func TestBorrowedThreadIsRestored(t *testing.T) {
	runtime.LockOSThread() // stays on the thread to inspect it
	defer runtime.UnlockOSThread()
	all, name := allowedCPUs(t), readText("/proc/thread-self", "comm")
	runtime.LockOSThread()
	borrowThread(func() {
		if err := Pin("borrowed", all[:1]); err != nil {
			t.Error(err)
		}
	})
	if got := allowedCPUs(t); !slices.Equal(got, all) {
		t.Errorf("the thread has CPU %s, want %s", got, all)
	}
	if got := readText("/proc/thread-self", "comm"); got != name {
		t.Errorf("the thread is named %q, want %q", got, name)
	}
}

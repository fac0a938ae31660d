package store

// These tests count or use up the descriptors of the process, so they do not run in parallel.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// leaveDescriptors takes all but so many descriptors, until the returned function is called or the test ends.
func leaveDescriptors(t *testing.T, count int) (restore func()) {
	t.Helper()
	var limit syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 200, Max: limit.Max}))
	var taken []*os.File
	for file, err := os.Open(os.DevNull); err == nil; file, err = os.Open(os.DevNull) {
		taken = append(taken, file)
	}
	for _, file := range taken[:count] {
		must(t, file.Close())
	}
	restore = func() {
		for _, file := range taken {
			_ = file.Close() // it may be closed already
		}
		must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
	}
	t.Cleanup(restore)
	return restore
}

// openDescriptors returns the flags of each.
func openDescriptors(t *testing.T) map[int]int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/fd")
	must(t, err)
	open := map[int]int{}
	for _, entry := range entries {
		fd, _ := strconv.Atoi(entry.Name())
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil { // the listing's own is closed
			open[fd] = flags
		}
	}
	return open
}

// expectNoNewDescriptors polls, because the engine's thread closes its statistics file as it ends, which may be after Close.
func expectNoNewDescriptors(t *testing.T, before map[int]int) {
	t.Helper()
	poll, timeout := time.Tick(time.Millisecond), time.After(time.Minute)
	for after := openDescriptors(t); len(after) > len(before); after = openDescriptors(t) {
		select {
		case <-poll:
		case <-timeout:
			t.Fatalf("descriptors before: %v, after: %v", before, after)
		}
	}
}

func TestDescriptorsAreCloseOnExecAndEndWithTheStore(t *testing.T) {
	for _, portable := range []bool{false, true} {
		dir := t.TempDir()
		writeFile(t, dir, "first", "the runtime opens its poller with the first file")
		before := openDescriptors(t)
		s, err := Open(t.Context(), dir, Options{PortableIO: portable, Logger: quiet.Logger})
		must(t, err)
		l, err := s.CreateLog(t.Context(), "events")
		must(t, err)
		appendWords(t, l, "a")
		for fd, flags := range openDescriptors(t) {
			if _, old := before[fd]; !old && flags&unix.FD_CLOEXEC == 0 {
				t.Errorf("a child process would inherit descriptor %d", fd)
			}
		}
		must(t, s.Close())
		expectNoNewDescriptors(t, before)
	}
}

func TestCutsWaitForDescriptorsUntilCanceled(t *testing.T) {
	_, l := openEvents(t, t.TempDir())
	appendWords(t, l, "a b c")
	must(t, l.store.engine.WriteBack(t.Context(), l.id)) // so that nothing else makes them wait
	restore := leaveDescriptors(t, 0)
	for _, cut := range []func(context.Context, int64) error{l.Truncate, l.Reset} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		expectError(t, cut(ctx, 0), context.DeadlineExceeded)
		cancel()
	}
	restore()
	expectWords(t, l, 0, "a b c")
	must(t, l.Truncate(t.Context(), 2))
	expectWords(t, l, 0, "a b")
}

func TestCloseWithoutDescriptorsFailsAndLosesNothing(t *testing.T) {
	for _, busy := range []bool{false, true} {
		dir := t.TempDir()
		s, l := openEvents(t, dir)
		appendWords(t, l, "a b c")
		must(t, s.Close())
		s, l = openEvents(t, dir) // now its writes wait for a checkpoint
		restore := leaveDescriptors(t, 0)
		var last *Pending
		for i := 0; busy && i < 3; i++ { // too large for the write-ahead log
			var err error
			last, err = l.Pipeline().Append(t.Context(), make([]byte, 1<<20))
			must(t, err)
		}
		expectError(t, s.Close(), syscall.EMFILE)
		if busy {
			if _, err := last.Wait(t.Context()); err == nil || errors.Is(err, ErrClosed) {
				t.Errorf("an append whose outcome is unknown returns %v", err)
			}
		}
		restore()
		s, l = openEvents(t, dir)
		must(t, l.Truncate(t.Context(), 3))
		expectWords(t, l, 0, "a b c")
		must(t, s.Close())
	}
}

func TestOpenWithFewDescriptorsHasAllLogsOrFails(t *testing.T) {
	const logs = 4
	dir := t.TempDir()
	s, _ := openEvents(t, dir)
	for i := range logs {
		l, err := s.CreateLog(t.Context(), fmt.Sprint(i))
		must(t, err)
		appendWords(t, l, "a b")
	}
	must(t, s.Close())
	before := openDescriptors(t)
	for free, opened := 0, false; !opened; free++ {
		restore := leaveDescriptors(t, free)
		s, err := Open(t.Context(), dir, quiet)
		restore()
		if opened = err == nil; !opened {
			expectError(t, err, syscall.EMFILE)
			continue
		}
		for i := range logs {
			l, err := s.OpenLog(fmt.Sprint(i))
			must(t, err)
			expectWords(t, l, 0, "a b")
		}
		must(t, s.Close())
	}
	expectNoNewDescriptors(t, before)
}

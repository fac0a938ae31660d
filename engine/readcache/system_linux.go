package readcache

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/buffer"
	"ringlog/internal/base/affinity"
	"ringlog/internal/base/procfs"
)

// mapping is address space whose bytes start on a huge page.
type mapping struct{ bytes, mapped []byte }

func newMapping(size int64) (mapping, error) {
	if addressSpaceIsLimited() {
		return mapping{}, errors.New("the address space is limited by ulimit -v or vm.overcommit_memory=2")
	}
	mapped, err := unix.Mmap(-1, 0, int(size+slabBytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return mapping{}, fmt.Errorf("cannot reserve %d bytes of address space: %w", size, err)
	}
	m := mapping{bytes: buffer.AlignToHugePage(mapped, int(size)), mapped: mapped}
	if err := markFree(m.bytes[:slabBytes]); err != nil {
		m.close()
		return mapping{}, fmt.Errorf("MADV_FREE: %w", err)
	}
	_ = unix.Madvise(m.bytes, unix.MADV_HUGEPAGE) // small pages work too
	_ = unix.Madvise(m.bytes, unix.MADV_DONTDUMP) // a core dump is merely larger without it
	return m, nil
}

// addressSpaceIsLimited reports whether a reservation would count against a limit that the Go heap shares.
func addressSpaceIsLimited() bool {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &limit); err == nil && limit.Cur != unix.RLIM_INFINITY {
		return true
	}
	mode, _ := os.ReadFile("/proc/sys/vm/overcommit_memory") // a sandbox may hide it
	return strings.TrimSpace(string(mode)) == "2"
}

func (m mapping) close() { _ = unix.Munmap(m.mapped) } // fails only for a wrong range

// populate takes the page faults in a system call, where they cannot delay a garbage collection. Before Linux 5.14 it
// fails, and the copy takes them.
func populate(memory []byte) { _ = unix.Madvise(memory, unix.MADV_POPULATE_WRITE) }

func markFree(memory []byte) error { return unix.Madvise(memory, unix.MADV_FREE) }

// deactivate puts the pages of a sealed slab on the kernel's inactive list, which is no part of a container's working set.
// MADV_FREE does that only for new pages. The cache works without this function and activate, so they ignore errors.
//
// It also prepares for activate, since the kernel counts only accesses through small page table entries. Advice for a
// part of a huge page converts its entry, and the same advice for the rest joins the mapping again. Slabs are first
// sealed in order, so the mapping stays in a few pieces.
func deactivate(memory []byte) {
	_ = unix.Madvise(memory, unix.MADV_COLD)
	_ = unix.Madvise(memory[:os.Getpagesize()], unix.MADV_NOHUGEPAGE)
	_ = unix.Madvise(memory, unix.MADV_NOHUGEPAGE)
}

// activate moves the pages of a slab to the kernel's active list, as two reads do with page cache. On the inactive list,
// reclaim would take them before any page cache that is in use.
func activate(memory []byte) {
	for range 2 {
		_ = unix.Madvise(memory, unix.MADV_POPULATE_READ)
	}
}

func discard(memory []byte) { _ = unix.Madvise(memory, unix.MADV_DONTNEED) } // the pages stay if it fails

// idleMeter measures the CPU time that the process could have used besides what it did use.
type idleMeter struct {
	cpus       affinity.Set
	cores      int
	idle, used time.Duration
}

func newIdleMeter(cores int) idleMeter {
	m := idleMeter{cores: cores}
	m.cpus, _ = affinity.ThreadCPUs(os.Getpid()) // without them, only the number of cores counts
	m.sinceLast(0)
	return m
}

// sinceLast returns the idle time since the last call, which was elapsed ago.
func (m *idleMeter) sinceLast(elapsed time.Duration) time.Duration {
	before := *m
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // fails only for wrong arguments
	m.used = time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	belowQuota := elapsed*time.Duration(m.cores) - (m.used - before.used)

	stat, _ := os.ReadFile("/proc/stat") // a sandbox may hide it, or report zeros
	m.idle = time.Duration(procfs.TimesOf(string(stat), m.cpus).IdleSeconds * float64(time.Second))
	if m.idle == 0 {
		return belowQuota
	}
	return min(m.idle-before.idle, belowQuota)
}

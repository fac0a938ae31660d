package affinity

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Current returns the topology that this process may use. The caller's thread must not be pinned.
func Current() (*Topology, error) {
	cpus, err := ThreadCPUs(0)
	if err != nil {
		return nil, err
	}
	_, rest, _ := strings.Cut(readText("/proc/self", "status"), "Mems_allowed_list:")
	list, _, _ := strings.Cut(rest, "\n")
	nodes, _ := ParseSet(list) // missing in a kernel without cpusets
	return System.Topology(cpus, nodes)
}

// ThreadCPUs returns where a thread may run. Thread 0 is the caller's.
func ThreadCPUs(thread int) (cpus Set, err error) {
	mask := unix.NewCPUSet(idLimit)
	if err := unix.SchedGetaffinityDynamic(thread, mask); err != nil {
		return nil, fmt.Errorf("sched_getaffinity: %w", err)
	}
	for cpu := range idLimit {
		if mask.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, nil
}

// Go runs f on a thread that may be pinned. The thread is locked meanwhile, so the runtime runs nothing else on it and
// clones no thread from it. It is never the main thread, whose affinity tools report as that of the process.
func Go(f func()) {
	locked := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		close(locked)
		if unix.Gettid() != unix.Getpid() {
			borrowThread(f)
			return
		}
		Go(f) // gets another thread, because this one is taken
		runtime.UnlockOSThread()
	}()
	<-locked
}

// borrowThread runs f, restores the thread's CPUs and name, and unlocks it. Ending the thread instead would kill the
// child processes that the program has started on it with Pdeathsig, so that happens only if it stays pinned.
func borrowThread(f func()) {
	var name [16]byte
	_, _, _ = unix.Syscall(unix.SYS_PRCTL, unix.PR_GET_NAME, uintptr(unsafe.Pointer(&name[0])), 0) // only cosmetic
	before, _ := ThreadCPUs(0)                                                                     // if this call is denied, Pin fails too

	f()

	after, _ := ThreadCPUs(0)
	if !slices.Equal(before, after) && setCPUs(before) != nil {
		return
	}
	setName(unix.ByteSliceToString(name[:]))
	runtime.UnlockOSThread()
}

func setCPUs(cpus Set) error {
	mask := unix.NewCPUSet(idLimit)
	for _, cpu := range cpus {
		mask.Set(cpu)
	}
	return unix.SchedSetaffinityDynamic(0, mask)
}

func setName(name string) {
	text := append([]byte(name), 0)
	_, _, _ = unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_NAME, uintptr(unsafe.Pointer(&text[0])), 0) // only cosmetic
}

// Pin restricts the calling thread to cpus and names it for ps and top. REQUIRES: the caller was started by Go.
func Pin(name string, cpus Set) error {
	if err := setCPUs(cpus); err != nil {
		return fmt.Errorf("cannot pin %s to CPU %s: sched_setaffinity: %w (check the cpuset and the seccomp filter)", name, cpus, err)
	}
	granted, err := ThreadCPUs(0)
	if err != nil {
		return err
	}
	if !slices.Equal(granted, cpus) { // the kernel drops CPUs outside the cpuset without an error
		return fmt.Errorf("cannot pin %s to CPU %s: the kernel granted %s", name, cpus, granted)
	}
	setName(name)
	return nil
}

// Bind takes the future pages of memory from nodes, whichever thread touches them, and interleaves them if there are
// several. When the nodes are full the kernel uses others. REQUIRES: memory starts on a page.
func Bind(memory []byte, nodes Set) error {
	mode := unix.MPOL_PREFERRED
	if len(nodes) > 1 {
		mode = unix.MPOL_INTERLEAVE
	}
	mask := nodes.Mask()
	_, _, errno := unix.Syscall6(unix.SYS_MBIND, uintptr(unsafe.Pointer(unsafe.SliceData(memory))), uintptr(len(memory)),
		uintptr(mode), uintptr(unsafe.Pointer(&mask[0])), idLimit, 0)
	if errno != 0 {
		return fmt.Errorf("cannot place memory on NUMA node %s: mbind: %w (check the seccomp filter; a container may need CAP_SYS_NICE)", nodes, errno)
	}
	return nil
}

// Probe tries Pin on another thread and, unless nodes is empty, Bind on no memory.
func Probe(cpus, nodes Set) error {
	result := make(chan error)
	Go(func() { result <- Pin("a thread", cpus) })
	if err := <-result; err != nil || len(nodes) == 0 {
		return err
	}
	return Bind(nil, nodes)
}

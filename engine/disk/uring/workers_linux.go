package uring

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/affinity"
)

// Descriptor implements Ring.
func (r *ring) Descriptor() int { return r.fd }

// workersMin is how many operations can block at a time. The kernel allows four for each CPU, so on a small machine one
// round of fsyncs would keep journal commits waiting, and would need several commits of the file system's journal.
const workersMin = 64

// raiseWorkerLimit ignores failure, which costs only speed. Linux before 5.15 has no such call.
func (d *Disk) raiseWorkerLimit() {
	if 4*runtime.NumCPU() < workersMin {
		limits := [2]uint32{workersMin, 0} // for files; the one for sockets stays
		_, _, _ = unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(d.ring.Descriptor()), registerWorkersMax, uintptr(unsafe.Pointer(&limits)), uintptr(len(limits)), 0, 0)
	}
}

// PinWorkers implements disk.WorkerPinner.
func (d *Disk) PinWorkers(cpus []int) error {
	set := affinity.NewSet(cpus...)
	mask := set.Mask()
	_, _, errno := unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(d.ring.Descriptor()), registerWorkerCPUs, uintptr(unsafe.Pointer(&mask[0])), uintptr(8*len(mask)), 0, 0)
	if errno != 0 {
		return fmt.Errorf("cannot pin io_uring workers to CPU %s: %w", set, errno)
	}
	pinRunningWorkers(set)
	return nil
}

// pinRunningWorkers moves the workers that the calling thread has from an earlier ring, because the kernel applies a
// registered set only to new ones. It ignores failures: a worker may have ended, and old kernels reject the call.
func pinRunningWorkers(cpus affinity.Set) {
	mask := unix.NewCPUSet(64 * len(cpus.Mask()))
	for _, cpu := range cpus {
		mask.Set(cpu)
	}
	worker := fmt.Sprintf("iou-wrk-%d\n", unix.Gettid())
	tasks, _ := os.ReadDir("/proc/self/task")
	for _, task := range tasks {
		if name, _ := os.ReadFile("/proc/self/task/" + task.Name() + "/comm"); string(name) == worker {
			thread, _ := strconv.Atoi(task.Name())
			_ = unix.SchedSetaffinityDynamic(thread, mask)
		}
	}
}

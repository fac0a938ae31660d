package uring

import (
	"os"
	"sync"
	"syscall"

	"ringlog/engine/disk"
	"ringlog/engine/disk/internal/system"
)

// listers is how many directories are read side by side: each waits for the device a few
// times when nothing of it is in memory, and a start reads those of all logs.
const listers = 16

// writers is how many writes to buffered files can block at a time. They bypass the ring because such a write
// is four blocking calls, each of which would be a separate trip through the kernel's workers.
const writers = workersMin

// helper makes the calls that io_uring has no opcode for, on its own goroutines. syncfs can take seconds, and two at once
// only slow each other down, so it has one to itself. So has statfs, for which appends wait when they reserve space.
type helper struct {
	root  *os.Root
	waker *waker
	// Each is as long as there are slots, so that handing over never blocks.
	syncs, space, writes, others chan helperJob
	startWriters                 sync.Once // most disks have no buffered file
	ended                        sync.WaitGroup

	finished struct {
		sync.Mutex
		jobs []helperJob
	}
	taken []helperJob // the owner's: the list of the last take, swapped to spare an allocation
}

// helperJob is one operation on its way to the helper and back.
type helperJob struct {
	index    uint32 // of its slot
	op       *disk.Operation
	fd       int                  // of its File
	buffered *system.BufferedFile // of the File of a Write
	bytes    int                  // that a Write moved
	err      error
}

// newHelper starts a helper for a Disk with slots slots.
func newHelper(root *os.Root, slots int, w *waker) *helper {
	h := &helper{root: root, waker: w, syncs: make(chan helperJob, slots), space: make(chan helperJob, slots), others: make(chan helperJob, slots)}
	h.writes = make(chan helperJob, slots)
	h.ended.Go(func() { h.work(h.syncs) })
	h.ended.Go(func() { h.work(h.space) })
	for range listers {
		h.ended.Go(func() { h.work(h.others) })
	}
	return h
}

// close waits for what the helper has and ends it.
func (h *helper) close() {
	close(h.syncs)
	close(h.space)
	close(h.writes)
	close(h.others)
	h.ended.Wait()
}

// take returns what has finished, valid until the next take.
func (h *helper) take() []helperJob {
	h.finished.Lock()
	clear(h.taken)
	h.taken, h.finished.jobs = h.finished.jobs, h.taken[:0]
	h.finished.Unlock()
	return h.taken
}

// give hands an operation over.
func (h *helper) give(job helperJob) {
	switch job.op.Kind {
	case disk.SyncFilesystem:
		h.syncs <- job
	case disk.FreeSpace:
		h.space <- job
	case disk.Write:
		h.startWriters.Do(func() {
			for range writers {
				h.ended.Go(func() { h.work(h.writes) })
			}
		})
		h.writes <- job
	default:
		h.others <- job
	}
}

func (h *helper) work(jobs <-chan helperJob) {
	for job := range jobs {
		if err := h.run(&job); err != nil {
			job.err = system.Cause(err)
		}
		h.finished.Lock()
		h.finished.jobs = append(h.finished.jobs, job)
		h.finished.Unlock()
		// From here on the operation is the owner's.
		h.waker.help()
	}
}

func (h *helper) run(job *helperJob) (err error) {
	op := job.op
	switch op.Kind {
	case disk.Write:
		job.bytes, err = job.buffered.Write(op)
		return err
	case disk.SyncFilesystem:
		return system.SyncFilesystem(h.root, job.fd)
	case disk.Preallocate:
		return system.Preallocate(job.fd, op.Offset, op.Length)
	case disk.ZeroRange:
		if system.IsZero(job.fd, op.Offset, op.Length) { // usual at startup; saves a file system transaction for each log
			return nil
		}
		return system.ZeroRange(job.fd, op.Offset, op.Length)
	case disk.Exchange:
		return system.Exchange(h.root, op.Path, op.NewPath)
	case disk.FreeSpace:
		op.Length, op.TotalBytes, err = system.FreeSpace(h.root)
		return err
	case disk.Stat:
		return system.Stat(h.root, op.Files)
	case disk.Shrink:
		return system.Shrink(h.root, op.Path, op.Length)
	case disk.Map, disk.Prefault, disk.Unmap:
		return system.Mapping(h.root, op)
	case disk.MakeDirectory:
		return system.MakeDirectory(h.root, op.Path)
	case disk.ReadDirectory:
		op.Entries, err = system.ReadDirectory(h.root, op.Path, op.Entries[:0])
		return err
	}
	return syscall.EINVAL
}

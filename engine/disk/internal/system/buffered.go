package system

// Buffered I/O.
//
// The engine keeps the device's queue short by limiting the operations in flight and timing them. The page cache defeats
// that, so a file that is open without O_DIRECT gets three corrections:
//
//   - A write would complete at once, and reach the device later in a burst. It waits for its write-back instead.
//   - A read would start megabytes of read-ahead. That is turned off; the engine has its own.
//   - A small commit cannot be one RWF_DSYNC write. Its fsync takes several trips to the device in a row, up to four on
//     Btrfs, and each would queue behind bulk writes. Large writes therefore wait for a small fsync in progress.
//
// None of this has a part in durability, which only an fsync provides.

import (
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
)

const (
	// smallWriteBytes is the largest write that is never delayed.
	smallWriteBytes = 64 << 10
	// smallFsyncBytes is the most that a small fsync covers. It is below the size from which batches bypass the journal,
	// so that the segment fsyncs of a load on many partitions delay nothing.
	smallFsyncBytes = 20 << 10
	// priorityTime is how long a small fsync delays large writes. A slower one waits for something other than the
	// device's queue, such as a commit of the whole file system.
	priorityTime = 50 * time.Millisecond
	// writeBacksMax is how many writes to a file system wait for write-back at a time. Each takes a descriptor, which
	// server/descriptors.go reserves.
	writeBacksMax = 32
)

// BufferedFile paces the writes of a file that is open without O_DIRECT. It is safe for concurrent use, and does not own
// the descriptor.
type BufferedFile struct {
	fileSystem
	descriptor int
	procPath   []byte       // names the descriptor in /proc; ends with a zero byte
	unsynced   atomic.Int64 // bytes written since the last fsync began
}

// fileSystem is what the files of one file system share.
type fileSystem struct {
	gate       *writeGate
	writeBacks chan struct{} // a semaphore of writeBacksMax
}

// Write is the package's Write, followed by the wait for write-back.
func (f *BufferedFile) Write(op *disk.Operation) (int, error) {
	if op.Bytes() > smallWriteBytes {
		f.gate.wait()
	}
	done, err := Write(f.descriptor, op)
	if err != nil || done == 0 {
		return done, err
	}
	f.unsynced.Add(int64(done))
	return done, f.writeBack(op.Offset, int64(done))
}

// BeginFsync is called before each fsync of the file, and End of the result after it. The result is nil unless the
// fsync is small. It does not block.
func (f *BufferedFile) BeginFsync() *SmallFsync {
	if bytes := f.unsynced.Swap(0); bytes > 0 && bytes <= smallFsyncBytes {
		return f.gate.begin()
	}
	return nil
}

// writeGate delays writes until the latest small fsync has finished. A write waits for only one, so a steady stream of
// fsyncs cannot starve it.
type writeGate struct {
	latest atomic.Pointer[SmallFsync]
}

// SmallFsync is an fsync for which large writes wait.
type SmallFsync struct {
	startedAt time.Time
	finished  chan struct{}
}

// End releases the writes. It does nothing if s is nil.
func (s *SmallFsync) End() {
	if s != nil {
		close(s.finished)
	}
}

func (g *writeGate) begin() *SmallFsync {
	fsync := &SmallFsync{startedAt: time.Now(), finished: make(chan struct{})}
	g.latest.Store(fsync)
	return fsync
}

// wait returns when the latest small fsync has finished or has had its priorityTime.
func (g *writeGate) wait() {
	fsync := g.latest.Load()
	if fsync == nil {
		return
	}
	if left := priorityTime - time.Since(fsync.startedAt); left > 0 {
		select {
		case <-fsync.finished:
		case <-time.After(left):
		}
	}
}

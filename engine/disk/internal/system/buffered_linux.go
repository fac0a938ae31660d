package system

import (
	"errors"
	"os"
	"strconv"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fileSystems has each fileSystem, by device number. Each shard has a Disk of its own, and they must share it.
var fileSystems = struct {
	sync.Mutex
	byDevice map[uint64]fileSystem
}{byDevice: make(map[uint64]fileSystem)}

// NewBufferedFile prepares a file that was just opened without O_DIRECT. It does not block. Its calls affect only
// latency, so their errors are ignored.
func NewBufferedFile(descriptor int) *BufferedFile {
	_ = unix.Fadvise(descriptor, 0, 0, unix.FADV_RANDOM) // turns read-ahead off
	var status unix.Stat_t
	_ = unix.Fstat(descriptor, &status)
	return &BufferedFile{
		descriptor: descriptor,
		procPath:   []byte("/proc/self/fd/" + strconv.Itoa(descriptor) + "\x00"),
		fileSystem: fileSystemOf(uint64(status.Dev)),
	}
}

func fileSystemOf(device uint64) fileSystem {
	fileSystems.Lock()
	defer fileSystems.Unlock()
	shared, found := fileSystems.byDevice[device]
	if !found {
		shared = fileSystem{gate: new(writeGate), writeBacks: make(chan struct{}, writeBacksMax)}
		fileSystems.byDevice[device] = shared
	}
	return shared
}

// writeBack sends a range's dirty pages to the device and waits for them. That does not make them durable.
//
// Linux reports a write-back error once to each open file description, whichever range failed. Waiting on the caller's
// descriptor could thus consume the error of another write, and an fsync of that write would succeed. So writeBack waits
// on a description of its own, and the caller's next fsync fails too.
//
// The wait only paces the caller. It is skipped without /proc, without a free descriptor, or if the call is not allowed.
func (f *BufferedFile) writeBack(offset, length int64) error {
	f.writeBacks <- struct{}{}
	defer func() { <-f.writeBacks }()
	reopened, err := Retry(f.reopen)
	if err != nil {
		return nil
	}
	defer unix.Close(reopened)
	_, err = Retry(func() (int, error) {
		return 0, unix.SyncFileRange(reopened, offset, length, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	})
	if notSupported(err) || errors.Is(err, os.ErrPermission) {
		return nil
	}
	return err
}

// reopen returns a new open file description of the file. Unlike unix.Open, it does not allocate.
func (f *BufferedFile) reopen() (int, error) {
	const flags = unix.O_RDONLY | unix.O_CLOEXEC | unix.O_LARGEFILE
	const anyDirectory = 0 // ignored with an absolute path
	descriptor, _, errno := unix.Syscall6(unix.SYS_OPENAT, anyDirectory, uintptr(unsafe.Pointer(&f.procPath[0])), flags, 0, 0, 0)
	if errno != 0 {
		return -1, errno
	}
	return int(descriptor), nil
}

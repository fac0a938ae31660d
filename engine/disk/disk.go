// Package disk is the seam between the engine and whatever stores its bytes:
// files and directories reached by submit and complete, never by a call that
// blocks. Three implementations satisfy one conformance test
// (engine/disk/disktest): uring (our io_uring), portable (pread/pwrite on a
// bounded pool, for kernels and containers that refuse the ring) and crash (in
// memory and seeded: reorders, tears, lies and fails). Package backend chooses
// between the first two.
//
// A Disk is owned by one goroutine, usually a shard's, which alone calls Submit,
// Wait and Close; it may have been made by another, and the first Wait settles it. Wake is the one method that any goroutine may call.
//
// Every path is relative to the root directory that the Disk was opened on,
// which itself is "."; an absolute path, one with a ".." element or one that a
// symbolic link would lead out of the root is refused with ErrBadPath.
//
// This package is implementation, and can change in any release.
package disk

import (
	"errors"
	"fmt"
	"time"
)

// BlockBytes is the unit of direct I/O: Offset and len(Buffer) of every Write
// and Read are multiples of it, and Buffer starts at an address that is one.
// On a device with larger sectors, I/O goes through the page cache.
const BlockBytes = 4096

// SectorBytes is what the design assumes a device writes old or new, never
// mixed. It is a named assumption which the crash disk can break on command.
const SectorBytes = 512

// Errors that every implementation returns wrapped in an OperationError.
var (
	// ErrBadPath is returned when a path is absolute or climbs out of the root.
	ErrBadPath = errors.New("disk: path leaves the root directory")
	// ErrClosed is returned by Wait after Close, and for operations still queued then.
	ErrClosed = errors.New("disk: closed")
	// ErrUnaligned is returned when a Write or Read breaks the BlockBytes rule.
	ErrUnaligned = errors.New("disk: unaligned offset, length or address")
)

// File names an open file of one Disk. The zero File is never valid.
type File int32

// Kind says what an Operation does.
type Kind uint8

const (
	// Write stores Buffer at Offset. Done may be less than len(Buffer): the
	// caller submits the rest again and must not count it as written before.
	// On Linux, a Write through the page cache also waits for its write-back, so
	// that it takes the device's time. That does not make it durable.
	Write Kind = iota + 1
	// Read fills Buffer from Offset. Done less than len(Buffer) is either the
	// end of the file or a short read: the caller reads on until Done is 0.
	Read
	// Flush makes every Write of File that completed before this Flush was
	// submitted durable, with the metadata needed to read it back (fdatasync).
	// It promises nothing of a Write that was still in flight then.
	Flush
	// SyncFilesystem does what Flush does for all files of the root's file
	// system, and SyncDirectory for all directories (syncfs). File names any open file that was written:
	// one Flush of it follows inside the operation, because XFS skips the device's cache
	// flush when its log is clean. io_uring has no syncfs, so it runs on a helper thread.
	SyncFilesystem
	// Preallocate reserves [Offset, Offset+Length) and extends the file's size
	// to cover it (fallocate mode 0). Bytes not written before read as zeros.
	Preallocate
	// ZeroRange makes [Offset, Offset+Length) read as zeros and keeps it
	// allocated, as far as it was. It is a write: durable only after a Flush.
	ZeroRange
	// Open opens Path by Flags; the handle comes back in File, the file's size
	// in Length. A newly created name is durable only after SyncDirectory of
	// its parent.
	Open
	// Close gives File back. Nothing may be in flight on it.
	Close
	// Rename moves Path to NewPath, replacing what is there. Durable after
	// SyncDirectory of both parents.
	Rename
	// Exchange swaps the files at Path and NewPath, which are both there: neither name is
	// missing at any moment, no block is asked for and none is given back. Durable after SyncDirectory of both parents. It
	// fails with EOPNOTSUPP where the system or the file system cannot.
	Exchange
	// Unlink removes the file at Path. Durable after SyncDirectory of its parent.
	Unlink
	// SyncDirectory makes creations, renames and removals in directory Path durable.
	SyncDirectory
	// MakeDirectory creates directory Path; it is not an error when it exists.
	MakeDirectory
	// RemoveDirectory removes the empty directory Path.
	RemoveDirectory
	// ReadDirectory lists directory Path into Entries, sorted by name, without the file system's own, such as .snapshot.
	ReadDirectory
	// FreeSpace says in Length how many bytes of the root's file system this process may still
	// take, and in TotalBytes how many there are.
	FreeSpace
	// Shrink truncates the file at Path to at most Length bytes. That is durable after a Flush.
	// It fails for a file with other links. A Disk need not support it.
	Shrink
	// Map creates or empties the file at Path, allocates Length bytes and returns a shared mapping of it in Buffer.
	// What is written there survives the process, but not a power loss. It fails with EOPNOTSUPP where that is unsupported.
	Map
	// Prefault makes all pages of Buffer, a mapping, writable without a fault. The caller may use Buffer meanwhile.
	Prefault
	// Unmap ends the mapping in Buffer.
	Unmap
	// Stat looks up each of Files by its Path. It fails only if it cannot look at any.
	Stat
)

var kindNames = [...]string{
	Write: "write", Read: "read", Flush: "flush", SyncFilesystem: "sync file system",
	Preallocate: "preallocate", ZeroRange: "zero range", Open: "open", Close: "close",
	Rename: "rename", Exchange: "exchange", Unlink: "unlink", SyncDirectory: "sync directory",
	MakeDirectory: "make directory", RemoveDirectory: "remove directory", ReadDirectory: "read directory",
	FreeSpace: "free space", Shrink: "shrink", Map: "map", Prefault: "prefault", Unmap: "unmap", Stat: "stat",
}

// String returns the operation's name as errors and metrics use it.
func (k Kind) String() string {
	if int(k) < len(kindNames) && kindNames[k] != "" {
		return kindNames[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// Flags of an Open. Zero opens an existing file for reading and writing.
type Flags uint8

const (
	// Create makes the file when it is missing.
	Create Flags = 1 << iota
	// Exclusive fails with fs.ErrExist when the file is there; only with Create.
	Exclusive
	// Truncate empties the file.
	Truncate
	// ReadOnly opens for reading only.
	ReadOnly
	// Durable is a flag of a Write (see Disk.DurableWrites): the bytes written are durable when it
	// completes (RWF_DSYNC). It promises nothing for other writes, and must not overlap an unflushed one.
	Durable
	// MayBlock lets the owner's thread submit a Durable write itself, which saves the wake-up of a worker. In the rare case
	// that the device finishes the write before its submission returns, Wait then blocks for the fsync.
	MayBlock
)

// Watcher is a Disk whose Wait can also serve other descriptors.
type Watcher interface {
	// Watch makes Wait call ready while descriptor is readable, until it returns false. Of the Disk's methods,
	// ready may call only Wake. A watch that exceeds the Disk's capacity or fails is dropped without notice.
	// REQUIRES: called by the owner.
	Watch(descriptor int, ready func() (again bool))
}

// BlockingRunner is a Disk whose files other goroutines can write with blocking system calls.
type BlockingRunner interface {
	// Blocking returns a function that runs a Write or Flush of file and sets its result, or nil if file is not open. Any
	// goroutine may call that function, and the file must stay open meanwhile. REQUIRES: called by the owner.
	Blocking(file File) func(*Operation)
}

// Finder is a Disk that can look up a file on the caller's thread.
type Finder interface {
	// Find is a Stat of one file, without Path and ModifiedNanos. The kernel caches the path of an open file, so for such a
	// file it does not wait for the device. REQUIRES: not Info.Remote; not concurrent with Close.
	Find(directory, name string) FileStatus
}

// Parker is a Disk whose Wait parks the goroutine instead of blocking in the kernel. Its owner should not be locked to a
// thread, which would add two thread switches to each wake-up.
type Parker interface {
	// WakeDelay returns how long the last Wait took to resume after it was woken. REQUIRES: called by the owner.
	WakeDelay() time.Duration
}

// WorkerPinner is a Disk for which the kernel clones worker threads from the owner's.
type WorkerPinner interface {
	// PinWorkers sets the CPUs of future workers. REQUIRES: called by the owner, on the thread that opened the Disk.
	PinWorkers(cpus []int) error
}

// Entry is one name in a directory.
type Entry struct {
	Name      string
	Directory bool
	Bytes     int64 // size of a file, 0 of a directory
}

// FileStatus is a path for a Stat, and what that has found there. Symbolic links are followed.
type FileStatus struct {
	Path          string
	Err           error // a syscall.Errno, or nil
	Inode         uint64
	Bytes         int64
	ModifiedNanos int64
}

// Operation is one request and, once Wait has returned it, its result.
//
// From Submit until Wait returns it the Operation and the memory of its Buffer
// belong to the Disk; the caller must not read, write or reuse either. After
// that both belong to the caller again and may be reused for another Submit.
type Operation struct {
	Kind    Kind
	Flags   Flags
	File    File
	Path    string
	NewPath string
	Buffer  []byte
	Offset  int64 // bytes from the file's start
	Length  int64 // bytes; of Preallocate and ZeroRange. Open returns the file's size here.

	// TotalBytes is the size of the root's file system, of FreeSpace.
	TotalBytes int64
	// Done is the number of bytes that a Write or Read moved.
	Done int
	// Err is nil or an *OperationError. A failed Write may have moved any part of its bytes.
	Err error
	// Entries is what ReadDirectory found.
	Entries []Entry
	// Files is the argument and the result of a Stat.
	Files []FileStatus
	// Inode is that of the file of an Open or a Map.
	Inode uint64

	// Owner is the caller's; no Disk touches it. Nor does any touch Era, in which it keeps when
	// the operation was submitted.
	Owner any
	Era   uint32

	// Slot is the implementation's, meaningful only while the operation is in flight.
	// (A caller may leave anything in it.)
	Slot uint64

	// More continues Buffer in a Write, under the same rules. It excludes the Durable flag.
	More [][]byte
}

// Bytes returns the length of Buffer and More together.
func (op *Operation) Bytes() int {
	n := len(op.Buffer)
	for _, b := range op.More {
		n += len(b)
	}
	return n
}

// Joined returns the content of Buffer and More. It copies them unless More is empty.
func (op *Operation) Joined() []byte {
	all := op.Buffer[:len(op.Buffer):len(op.Buffer)]
	for _, b := range op.More {
		all = append(all, b...)
	}
	return all
}

// OperationError is the one error type that a Disk reports: what was done, to
// what, and why it failed. It unwraps to a syscall.Errno or a sentinel above.
type OperationError struct {
	Kind   Kind
	Path   string // the path, or the path that File was opened by
	Offset int64
	Err    error
}

// Error says the operation, the file and the cause.
func (e *OperationError) Error() string {
	return fmt.Sprintf("disk: %s %s at %d: %v", e.Kind, e.Path, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *OperationError) Unwrap() error { return e.Err }

// Disk carries out operations. Operations in flight together run and complete
// in any order; whoever needs an order waits for the first to complete.
type Disk interface {
	// Submit queues op. It never blocks and never completes anything itself.
	// REQUIRES: called by the owner; op is not in flight.
	Submit(op *Operation)

	// Wait hands all that is queued to the device and appends finished
	// operations to finished, which it returns. It returns as soon as one
	// operation has finished, Wake was called, or timeout has passed; a
	// timeout of 0 polls and a negative one waits for ever. Each operation that was
	// submitted is returned exactly once, also when it failed. The error is for the
	// Disk itself being broken or closed; an operation's own error is in op.Err.
	// REQUIRES: called by the owner.
	Wait(finished []*Operation, timeout time.Duration) ([]*Operation, error)

	// Wake makes the Wait in progress, or the next one, return. Calls before
	// that Wait may be merged. Safe for use by any goroutine.
	Wake()

	// InFlight is the number of operations submitted and not yet returned by Wait.
	InFlight() int

	// DurableWrites reports whether the caller should use the Durable flag instead of a separate Flush.
	DurableWrites() bool

	// Info describes the implementation for logs, doctor and metrics.
	Info() Info

	// Close waits for what the device has, closes every file and gives all else
	// back. Operations that were still queued end with ErrClosed. Nothing is lost: the
	// first Wait after Close returns what had not been returned, with ErrClosed; the
	// second Close returns ErrClosed. REQUIRES: called by the owner.
	Close() error
}

// Info says what a Disk is.
type Info struct {
	Name   string // "uring", "portable", "crash"
	Direct bool   // whether writes bypass the page cache
	Reason string // why this one was chosen over another, in a sentence; "" when it was asked for
	// Remote says that looking up even an open file may wait for a server, as on NFS and FUSE.
	Remote bool
}

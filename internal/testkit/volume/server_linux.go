package volume

// The server is one loop of raw system calls at real-time priority, so that a busy machine does not slow the device.
// go-fuse supplies only the message types: its server would need a goroutine and a Go timer for each request, and
// those timers can be a millisecond late.

import (
	"encoding/binary"
	"errors"
	"io"
	"log"
	"os"
	"slices"
	"sort"
	"strconv"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// sizeVariable makes a process the server of an image of that many bytes. It reads each new Speed from standard input.
	sizeVariable = "VOLUME_SERVER_BYTES"
	fuseFD       = 3
	requestBytes = 1 << 20
	// pendingMax is how many requests the kernel may have outstanding.
	pendingMax = 1024
)

// FUSE opcodes.
const (
	opGetAttr   = 3
	opSetAttr   = 4
	opOpen      = 14
	opRead      = 15
	opWrite     = 16
	opInit      = 26
	opInterrupt = 36
)

// ServeIfChild returns at once, except in a process that Mount started.
func ServeIfChild() {
	size, err := strconv.Atoi(os.Getenv(sizeVariable))
	if err != nil {
		return
	}
	if err := serve(size); !errors.Is(err, io.EOF) && !errors.Is(err, unix.ENODEV) {
		log.Fatal("volume server: ", err)
	}
	os.Exit(0)
}

type server struct {
	model
	began time.Time
	image []byte
	// pending is sorted by due time, and then by arrival.
	pending []response
}

type response struct {
	due    time.Duration
	id     uint64
	status unix.Errno
	body   []byte
}

// serve runs until the parent exits or the file is unmounted.
func serve(size int) error {
	image, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	_ = unix.Madvise(image, unix.MADV_HUGEPAGE) // only an optimization
	clear(image)                                // so that no request waits for a page fault
	s, request := server{began: time.Now(), image: image}, make([]byte, 2*requestBytes)
	for err = unix.SetNonblock(fuseFD, true); err == nil; {
		timeout := unix.NsecToTimespec(int64(s.completeDue()))
		ready := [...]unix.PollFd{{Fd: int32(unix.Stdin), Events: unix.POLLIN}, {Fd: fuseFD, Events: unix.POLLIN}}
		_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&ready)), uintptr(len(ready)), uintptr(unsafe.Pointer(&timeout)), 0, 0, 0) // after a signal, nothing is ready
		switch {
		case ready[0].Revents != 0:
			err = binary.Read(os.Stdin, binary.NativeEndian, &s.Speed)
		case ready[1].Revents != 0:
			_, _, errno := unix.RawSyscall(unix.SYS_READ, fuseFD, uintptr(unsafe.Pointer(&request[0])), uintptr(len(request)))
			if errno == 0 {
				s.handle(request)
			} else if !errno.Temporary() {
				err = errno
			}
		}
	}
	return err
}

// completeDue returns the time until the next response is due.
func (s *server) completeDue() time.Duration {
	for ; len(s.pending) > 0; s.pending = s.pending[1:] {
		if wait := s.pending[0].due - time.Since(s.began); wait > 0 {
			return wait
		}
		s.pending[0].send()
	}
	return time.Second
}

// enqueue lets a fast request overtake slower ones.
func (s *server) enqueue(r response) {
	position := sort.Search(len(s.pending), func(i int) bool { return s.pending[i].due > r.due })
	s.pending = slices.Insert(s.pending, position, r)
}

func (s *server) handle(request []byte) {
	in := (*fuse.WriteIn)(unsafe.Pointer(&request[0])) // all requests have its header, and a read also its offset and size
	r := response{id: in.Unique}
	switch in.Opcode {
	case opInit:
		r.body = bytesOf(&fuse.InitOut{Major: 7, Minor: 31, Flags: fuse.CAP_ASYNC_READ | fuse.CAP_ASYNC_DIO | fuse.CAP_BIG_WRITES | fuse.CAP_MAX_PAGES,
			MaxBackground: pendingMax, CongestionThreshold: pendingMax, MaxWrite: requestBytes, MaxPages: uint16(requestBytes / os.Getpagesize())})
	case opGetAttr, opSetAttr:
		r.body = bytesOf(&fuse.AttrOut{AttrValid: 1 << 30, Attr: fuse.Attr{Ino: in.NodeId, Size: uint64(len(s.image)), Mode: unix.S_IFREG | 0o600, Nlink: 1}})
	case opOpen:
		r.body = bytesOf(&fuse.OpenOut{OpenFlags: fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES})
	case opRead, opWrite: // the loop device keeps them within the image
		r.body = s.image[in.Offset:][:in.Size]
		if in.Opcode == opWrite {
			copy(r.body, request[unsafe.Sizeof(*in):])
			r.body = bytesOf(&fuse.WriteOut{Size: in.Size})
		}
		r.due = s.completion(time.Since(s.began), int64(in.Size))
		s.enqueue(r)
		return
	case opInterrupt:
		return
	default: // for an fsync, the kernel takes this as success
		r.status = unix.ENOSYS
	}
	r.send()
}

func (r response) send() {
	header := fuse.OutHeader{Unique: r.id, Status: -int32(r.status)}
	header.Length = uint32(len(bytesOf(&header)) + len(r.body))
	var parts [2]unix.Iovec
	for i, part := range [...][]byte{bytesOf(&header), r.body} {
		parts[i].Base = unsafe.SliceData(part)
		parts[i].SetLen(len(part))
	}
	_, _, _ = unix.RawSyscall(unix.SYS_WRITEV, fuseFD, uintptr(unsafe.Pointer(&parts)), uintptr(len(parts))) // fails if the request was aborted
}

func bytesOf[T fuse.OutHeader | fuse.InitOut | fuse.AttrOut | fuse.OpenOut | fuse.WriteOut](message *T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(message)), unsafe.Sizeof(*message))
}

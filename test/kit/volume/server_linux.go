package volume

// The server is one loop of raw system calls at real-time priority, so that a busy machine does not slow the device.
// go-fuse supplies only the message types: its server would need a goroutine and a Go timer for each request, and
// those timers can be a millisecond late.

import (
	"encoding/gob"
	"errors"
	"io"
	"log"
	"os"
	"slices"
	"sort"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// serverVariable makes a process a server. It reads a setup and then commands from standard input.
	serverVariable = "VOLUME_SERVER"
	fuseFD         = 3
	requestBytes   = 1 << 20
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
	opFsync     = 20
	opInit      = 26
	opInterrupt = 36
)

// ServeIfChild returns at once, except in a process that this package started.
func ServeIfChild() {
	if os.Getenv(serverVariable) == "" {
		return
	}
	err := serve()
	// If this is the last process of a mount namespace, its exit unmounts the file system. That must not wait for it.
	_ = unix.Close(fuseFD)
	if !errors.Is(err, io.EOF) && !errors.Is(err, unix.ENODEV) {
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

	// medium is nil if the power cannot be cut.
	medium        *medium
	stalling      bool
	writesInStall int
	frozenUntil   time.Duration
}

type response struct {
	due    time.Duration
	id     uint64
	status unix.Errno
	body   []byte
	// effect, if set, runs when the request completes.
	effect func()
}

func newServer(setup setup) (*server, error) {
	image, err := unix.Mmap(-1, 0, int(setup.Bytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_NORESERVE)
	if err != nil {
		return nil, err
	}
	s := &server{began: time.Now(), image: image}
	if setup.CanLosePower {
		s.medium = newMedium(image, setup.Power)
		return s, nil
	}
	_ = unix.Madvise(image, unix.MADV_HUGEPAGE) // only an optimization
	clear(image)                                // so that no request waits for a page fault
	return s, nil
}

// serve runs until the parent exits or the file is unmounted.
func serve() error {
	commands, replies := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)
	var setup setup
	if err := commands.Decode(&setup); err != nil {
		return err
	}
	s, err := newServer(setup)
	if err != nil {
		return err
	}
	if err := replies.Encode(reply{}); err != nil {
		return err
	}
	request := make([]byte, 2*requestBytes)
	for err = unix.SetNonblock(fuseFD, true); err == nil; {
		timeout := unix.NsecToTimespec(int64(s.completeDue()))
		ready := [...]unix.PollFd{{Fd: int32(unix.Stdin), Events: unix.POLLIN}, {Fd: fuseFD, Events: unix.POLLIN}}
		_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&ready)), uintptr(len(ready)), uintptr(unsafe.Pointer(&timeout)), 0, 0, 0) // after a signal, nothing is ready
		switch {
		case ready[0].Revents != 0:
			var c command
			if err = commands.Decode(&c); err == nil {
				err = replies.Encode(s.execute(c, time.Since(s.began)))
			}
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
	if wait := s.frozenUntil - time.Since(s.began); wait > 0 {
		return wait
	}
	for ; len(s.pending) > 0; s.pending = s.pending[1:] {
		if wait := s.pending[0].due - time.Since(s.began); wait > 0 {
			return wait
		}
		if effect := s.pending[0].effect; effect != nil {
			effect()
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
	case opRead: // the loop device keeps reads and writes within the image
		r.body = s.image[in.Offset:][:in.Size]
		r.due = s.completion(time.Since(s.began), int64(in.Size))
		s.enqueue(r)
		return
	case opWrite:
		r.body = bytesOf(&fuse.WriteOut{Size: in.Size})
		s.write(r, int64(in.Offset), request[unsafe.Sizeof(*in):][:in.Size])
		return
	case opFsync:
		if s.medium != nil {
			s.flush(r)
			return
		}
	case opInterrupt:
		return
	default:
		r.status = unix.ENOSYS
	}
	r.send()
}

func (s *server) write(r response, offset int64, data []byte) {
	if s.medium == nil {
		copy(s.image[offset:], data)
	} else {
		w := s.medium.beginWrite(offset, data)
		r.effect = func() { s.medium.completeWrite(w) }
	}
	r.due = s.completion(time.Since(s.began), int64(len(data)))
	if s.stalling {
		if s.writesInStall%3 == 0 {
			r.due += holdMax
		}
		s.writesInStall++
	}
	s.enqueue(r)
}

func (s *server) flush(r response) {
	covered := s.medium.beginFlush()
	r.effect = func() { s.medium.completeFlush(covered) }
	r.due = s.completion(time.Since(s.began), 0)
	s.enqueue(r)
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

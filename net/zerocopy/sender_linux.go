package zerocopy

import (
	"net"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// iovecsMax is IOV_MAX.
	iovecsMax = 1024
	// retryBytes bounds a splice after the socket was full, because what the socket does not take is mapped in vain.
	retryBytes = 128 << 10
)

// Sender writes to one connection. It is not safe for concurrent use.
type Sender struct {
	splicer *Splicer
	holder  holder
	checked bool // inspectable is known
	// inspectable says that the kernel reports the socket's queues. Otherwise its pins could never be bounded.
	inspectable bool
	full        bool
	iovecs      []unix.Iovec
}

// NewSender returns the Sender of a TCP connection.
func (s *Splicer) NewSender(local, remote net.Addr) *Sender {
	return &Sender{splicer: s, holder: holder{socket: endpoints{endpointOf(local), endpointOf(remote)}}}
}

// cursor is the unsent rest of a list of parts.
type cursor struct {
	parts [][]byte
	skip  int
}

func (c *cursor) advance(n int) {
	for c.skip += n; len(c.parts) > 0 && c.skip >= len(c.parts[0]); c.parts = c.parts[1:] {
		c.skip -= len(c.parts[0])
	}
}

func (c cursor) pieces(yield func([]byte) bool) {
	skip := c.skip
	for _, part := range c.parts {
		if part, skip = part[skip:], 0; len(part) > 0 && !yield(part) {
			return
		}
	}
}

// Write sends what the non-blocking socket takes of parts, without the first skip bytes. It returns how many bytes were
// sent and how many of them were spliced. The error is EAGAIN only if nothing was sent. The caller must hold references
// to the parts during the call.
func (s *Sender) Write(descriptor uintptr, parts [][]byte, skip int) (sent, spliced int, err error) {
	rest := cursor{parts, skip}
	for rest.advance(0); len(rest.parts) > 0; {
		bytes, cached := s.nextRun(rest)
		n, offered := 0, 0
		if cached {
			n, offered, err = s.splice(int(descriptor), rest, bytes)
			spliced += n
		}
		if offered == 0 {
			if n, offered, err = s.copy(descriptor, rest, bytes); cached {
				s.splicer.limited.Add(int64(n))
			}
		}
		sent += n
		rest.advance(n)
		if s.full = n < offered; s.full && err != unix.EINTR {
			break
		}
	}
	if sent > 0 && err == unix.EAGAIN {
		err = nil
	}
	return sent, spliced, err
}

// nextRun measures the bytes at the start of rest that are sent the same way.
func (s *Sender) nextRun(rest cursor) (bytes int, cached bool) {
	copied, run := 0, 0
	for piece := range rest.pieces {
		if _, n := s.splicer.memory.HugePage(piece); n > 0 && (s.inspectable || !s.checked) {
			run += len(piece)
		} else if run < runBytesMin {
			copied, run = copied+run+len(piece), 0
		} else {
			break
		}
	}
	switch {
	case run < runBytesMin:
		return copied + run, false
	case copied > 0:
		return copied, false
	case !s.checked:
		own, _ := s.splicer.kernel.diag.query(s.holder.socket)
		s.checked, s.inspectable = true, own.found
	}
	return run, s.inspectable
}

// list fills iovecs with up to bytesMax of rest.
func (s *Sender) list(rest cursor, bytesMax int) (bytes int) {
	s.iovecs = s.iovecs[:0]
	for piece := range rest.pieces {
		if bytes == bytesMax || len(s.iovecs) == iovecsMax {
			break
		}
		piece = piece[:min(len(piece), bytesMax-bytes)]
		s.iovecs, bytes = append(s.iovecs, iovecOf(piece)), bytes+len(piece)
	}
	return bytes
}

func (s *Sender) copy(descriptor uintptr, rest cursor, bytes int) (n, offered int, err error) {
	offered = s.list(rest, bytes)
	defer clear(s.iovecs)
	flags := unix.MSG_NOSIGNAL
	if rest.advance(offered); len(rest.parts) > 0 {
		flags |= unix.MSG_MORE
	}
	message := unix.Msghdr{Iov: &s.iovecs[0]}
	message.SetIovlen(len(s.iovecs))
	result, _, errno := unix.Syscall(unix.SYS_SENDMSG, descriptor, uintptr(unsafe.Pointer(&message)), uintptr(flags))
	if errno != 0 {
		return 0, offered, errno
	}
	s.holder.sent.Add(int64(result))
	return int(result), offered, nil
}

// splice sends the start of a cached run. It offers the socket nothing if the run has to be copied.
func (s *Sender) splice(descriptor int, rest cursor, bytes int) (n, offered int, err error) {
	k := s.splicer.kernel
	p, err := k.takePipe()
	if err != nil {
		return 0, 0, nil
	}
	if bytes = min(bytes, pipeBytes); s.full {
		bytes = min(bytes, retryBytes)
	}
	pinned := s.pin(rest, bytes)
	if s.list(rest, pinned) > 0 {
		offered, _ = vmsplice(p.write, s.iovecs) // after a failure the bytes are copied
		clear(s.iovecs)
	}
	if offered > 0 {
		flags := unix.SPLICE_F_NONBLOCK
		if rest.advance(offered); len(rest.parts) > 0 {
			flags |= unix.SPLICE_F_MORE
		}
		moved, failure := unix.Splice(p.read, nil, descriptor, nil, offered, flags)
		n, err = max(int(moved), 0), failure
		s.holder.sent.Add(int64(n))
	}
	k.putPipe(p, offered-n)
	if n < pinned {
		s.splicer.pins.clamp(&s.holder)
	}
	return n, offered, err
}

// pin pins and exposes the pages of up to bytesMax of rest, and returns the bytes that they cover.
func (s *Sender) pin(rest cursor, bytesMax int) (bytes int) {
	memory, end := s.splicer.memory, s.holder.sent.Load()+int64(bytesMax)
	var last uint64
	for piece := range rest.pieces {
		for piece = piece[:min(len(piece), bytesMax-bytes)]; len(piece) > 0; {
			page, n := memory.HugePage(piece)
			if n == 0 || (bytes == 0 || page != last) && !s.splicer.pins.add(&s.holder, page, end) {
				return bytes
			}
			memory.Expose(page)
			last, piece, bytes = page, piece[n:], bytes+n
		}
		if bytes == bytesMax {
			break
		}
	}
	return bytes
}

func iovecOf(data []byte) unix.Iovec {
	v := unix.Iovec{Base: unsafe.SliceData(data)}
	v.SetLen(len(data))
	return v
}

func vmsplice(pipe int, iovecs []unix.Iovec) (int, error) {
	n, err := unix.Vmsplice(pipe, iovecs, unix.SPLICE_F_NONBLOCK)
	return max(n, 0), err
}

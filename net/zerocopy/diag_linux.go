package zerocopy

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Layout of inet_diag_req_v2 and inet_diag_msg, after the netlink header: see sock_diag(7).
const (
	diagRequestBytes = unix.NLMSG_HDRLEN + 56
	diagAtStates     = 4
	diagAtPorts      = 8
	diagAtSource     = 12
	diagAtTarget     = 28
	diagAtCookie     = 48

	diagAtState        = 1
	diagAtReceiveQueue = 56
	diagAtSendQueue    = 60
	diagResponseBytes  = unix.NLMSG_HDRLEN + 72
)

// socketDiag looks up TCP sockets by their addresses, which also finds sockets that are closed or belong to other processes.
type socketDiag struct {
	mu         sync.Mutex
	descriptor int // -1 when closed
	message    [1024]byte
}

// queues are the bytes that a socket holds.
type queues struct {
	found                  bool
	unacknowledged, unread int64
}

func openSocketDiag() (*socketDiag, error) {
	descriptor, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("cannot inspect socket queues (netlink sock_diag): %w", err)
	}
	return &socketDiag{descriptor: descriptor}, nil
}

func (d *socketDiag) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	_ = unix.Close(d.descriptor)
	d.descriptor = -1
}

// query does not block: the kernel responds during the write.
func (d *socketDiag) query(socket endpoints) (queues, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, err := unix.Write(d.descriptor, diagRequest(d.message[:diagRequestBytes], socket)); err != nil {
		return queues{}, os.NewSyscallError("write", err)
	}
	n, err := unix.Read(d.descriptor, d.message[:])
	if err != nil {
		return queues{}, os.NewSyscallError("read", err)
	}
	order, body := binary.NativeEndian, d.message[unix.NLMSG_HDRLEN:]
	switch {
	case order.Uint16(d.message[4:]) == unix.NLMSG_ERROR:
		if cause := unix.Errno(-int32(order.Uint32(body))); cause != unix.ENOENT {
			return queues{}, cause
		}
		return queues{}, nil
	case n < diagResponseBytes:
		return queues{}, unix.EBADMSG
	case body[diagAtState] == unix.BPF_TCP_LISTEN: // the lookup falls back to a listener on the port
		return queues{}, nil
	}
	return queues{true, int64(order.Uint32(body[diagAtSendQueue:])), int64(order.Uint32(body[diagAtReceiveQueue:]))}, nil
}

func diagRequest(message []byte, socket endpoints) []byte {
	clear(message)
	order, body := binary.NativeEndian, message[unix.NLMSG_HDRLEN:]
	order.PutUint32(message, uint32(len(message)))
	order.PutUint16(message[4:], unix.SOCK_DIAG_BY_FAMILY)
	order.PutUint16(message[6:], unix.NLM_F_REQUEST)
	body[0], body[1] = unix.AF_INET6, unix.IPPROTO_TCP
	if socket.local.Addr().Is4() {
		body[0] = unix.AF_INET
	}
	order.PutUint32(body[diagAtStates:], ^uint32(0))
	binary.BigEndian.PutUint16(body[diagAtPorts:], socket.local.Port())
	binary.BigEndian.PutUint16(body[diagAtPorts+2:], socket.remote.Port())
	copy(body[diagAtSource:], socket.local.Addr().AsSlice())
	copy(body[diagAtTarget:], socket.remote.Addr().AsSlice())
	order.PutUint64(body[diagAtCookie:], ^uint64(0)) // any socket
	return message
}

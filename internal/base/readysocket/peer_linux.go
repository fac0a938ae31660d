package readysocket

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// peerProcess returns the id of the process at the other end, or 0 if it is in another PID namespace.
func peerProcess(conn *net.UnixConn) (int, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	var optionErr error
	err = raw.Control(func(fd uintptr) { peer, optionErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(err, optionErr); err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}

package server

import (
	"net"
	"slices"
	"syscall"
)

// reservePorts replaces port 0 of each client listener with a free port, and keeps the kernel from
// assigning that port to another socket during recovery. Errors are left for probePort to report.
func (r *resolved) reservePorts() (release func()) {
	var sockets []int
	for _, e := range append(slices.Clone(r.listeners), r.native) {
		if e == nil || e.listen.port != 0 {
			continue
		}
		at, err := net.ResolveTCPAddr("tcp", e.listen.String())
		if err != nil {
			continue
		}
		family, local := socketAddress(at.IP)
		if socket, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0); err == nil {
			sockets = append(sockets, socket)
			e.listen.port = bindFreePort(socket, local)
		}
	}
	return func() {
		for _, socket := range sockets {
			syscall.Close(socket)
		}
	}
}

// socketAddress follows net.Listen, for which a wildcard covers both IPv4 and IPv6.
func socketAddress(ip net.IP) (family int, local syscall.Sockaddr) {
	switch {
	case ip == nil || ip.IsUnspecified():
		return syscall.AF_INET6, &syscall.SockaddrInet6{}
	case ip.To4() != nil:
		return syscall.AF_INET, &syscall.SockaddrInet4{Addr: [4]byte(ip.To4())}
	}
	return syscall.AF_INET6, &syscall.SockaddrInet6{Addr: [16]byte(ip)}
}

// bindFreePort returns the port, or 0 on failure. The socket never listens, so connections are
// refused, and SO_REUSEADDR lets the real listener bind beside it.
func bindFreePort(socket int, local syscall.Sockaddr) uint16 {
	if syscall.Bind(socket, local) != nil || syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) != nil {
		return 0
	}
	switch bound, _ := syscall.Getsockname(socket); bound := bound.(type) {
	case *syscall.SockaddrInet4:
		return uint16(bound.Port)
	case *syscall.SockaddrInet6:
		return uint16(bound.Port)
	}
	return 0
}

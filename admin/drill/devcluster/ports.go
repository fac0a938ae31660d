package devcluster

import (
	"fmt"
	"io"
	"net"
	"syscall"
)

// ReservePorts finds a free port range below the ephemeral ports. It holds the
// last port until the reservation is closed, which keeps concurrent callers
// out of the range even while its nodes are down.
func ReservePorts() (base int, reservation io.Closer, err error) {
	return ReservePortsBetween(7100, 9000)
}

// ReservePortsBetween is ReservePorts for the ports from first up to, but excluding, end.
func ReservePortsBetween(first, end int) (base int, reservation io.Closer, err error) {
	for base := first; base+Ports <= end; base += Ports {
		listener, err := net.Listen("tcp", loopback(base+Ports-1))
		if err != nil {
			continue
		}
		for port := base; port < base+Ports-1 && err == nil; port++ {
			err = checkFree(loopback(port))
		}
		if err == nil {
			return base, listener, nil
		}
		listener.Close()
	}
	return 0, nil, fmt.Errorf("no free range of %d ports between %d and %d", Ports, first, end)
}

// checkFree keeps a cluster from mistaking another process for one of its nodes.
func checkFree(addresses ...string) error {
	// A child that is forked meanwhile would keep the socket open until its exec, and so occupy the port.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for _, address := range addresses {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		listener.Close()
	}
	return nil
}

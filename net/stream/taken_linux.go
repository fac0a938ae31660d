package stream

import "golang.org/x/sys/unix"

// bytesTaken returns how many bytes the peer has acknowledged, or 0 if that is unknown. REQUIRES: the connection is heavy.
func (c *connection) bytesTaken() (bytes uint64) {
	_ = c.raw.Control(func(descriptor uintptr) { // fails only when the connection is closed
		if info, err := unix.GetsockoptTCPInfo(int(descriptor), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			bytes = info.Bytes_acked
		}
	})
	return bytes
}

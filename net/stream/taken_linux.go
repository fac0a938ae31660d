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

// bytesQueued returns how many written bytes the peer has yet to acknowledge, or 0 if that is unknown.
// REQUIRES: the connection is heavy.
func (c *connection) bytesQueued() (bytes uint64, open bool) {
	err := c.raw.Control(func(descriptor uintptr) {
		if queued, err := unix.IoctlGetUint32(int(descriptor), unix.SIOCOUTQ); err == nil {
			bytes = uint64(queued)
		}
	})
	return bytes, err == nil
}

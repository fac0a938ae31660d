package stream

import (
	"time"

	"golang.org/x/sys/unix"
)

// flight returns the state of the bytes that the peer has yet to acknowledge. REQUIRES: the connection is heavy.
func (c *connection) flight() (f flight) {
	_ = c.raw.Control(func(descriptor uintptr) { // fails only when the connection is closed
		info, err := unix.GetsockoptTCPInfo(int(descriptor), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		f = flight{
			healthy:      info.State == unix.BPF_TCP_ESTABLISHED && info.Retransmits == 0 && info.Retrans == 0 && info.Lost == 0,
			reset:        info.State == unix.BPF_TCP_CLOSE,
			unsentBytes:  uint64(info.Notsent_bytes),
			segmentBytes: uint64(info.Snd_mss),
			silence:      time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond,
			roundTrip:    time.Duration(info.Min_rtt) * time.Microsecond,
		}
	})
	return f
}

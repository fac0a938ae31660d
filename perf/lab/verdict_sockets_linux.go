package lab

import "golang.org/x/sys/unix"

// delayedSegments may wait for a delayed acknowledgement on an idle link, so they do not count as queued.
const delayedSegments = 2

func readSocket(fd int) socketState {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return socketState{}
	}
	queued, _ := unix.IoctlGetUint32(fd, unix.SIOCOUTQ)
	return socketState{max(0, float64(queued)-delayedSegments*float64(info.Snd_mss)), float64(info.Bytes_acked),
		float64(info.Busy_time) / 1e6, float64(info.Rwnd_limited) / 1e6, float64(info.Min_rtt) / 1e6}
}

package resources

import (
	"encoding/binary"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// From linux/rtnetlink.h and linux/pkt_sched.h.
const (
	tcmsgBytes, tcmsgIndexAt, tcmsgParentAt = 20, 4, 12
	tcRoot                                  = 0xffffffff
	tcaKind, tcaOptions                     = 1, 2
	tbfParameters, tbfRateAt, tbfRate64     = 1, 8, 4
)

// shapedRates returns the bytes per second of each interface whose root queueing discipline is a token bucket filter.
func shapedRates() map[string]float64 {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil
	}
	defer unix.Close(socket)
	request := make([]byte, unix.SizeofNlMsghdr+tcmsgBytes)
	header := unix.NlMsghdr{Len: uint32(len(request)), Type: unix.RTM_GETQDISC, Flags: unix.NLM_F_REQUEST | unix.NLM_F_DUMP}
	_, _ = binary.Encode(request, binary.NativeEndian, header) // it fits
	if _, err := unix.Write(socket, request); err != nil {
		return nil
	}
	rates, response := map[string]float64{}, make([]byte, 32<<10)
	for {
		n, err := unix.Read(socket, response) // each read queues the next part, so EAGAIN is the end
		if err != nil || n == 0 {
			return rates
		}
		messages, _ := syscall.ParseNetlinkMessage(response[:n])
		for _, m := range messages {
			if rate := tbfRate(m); rate > 0 {
				if link, err := net.InterfaceByIndex(int(binary.NativeEndian.Uint32(m.Data[tcmsgIndexAt:]))); err == nil {
					rates[link.Name] = rate
				}
			}
		}
	}
}

func tbfRate(m syscall.NetlinkMessage) float64 {
	isRoot := m.Header.Type == unix.RTM_NEWQDISC && len(m.Data) >= tcmsgBytes && binary.NativeEndian.Uint32(m.Data[tcmsgParentAt:]) == tcRoot
	if !isRoot || string(attribute(m.Data[tcmsgBytes:], tcaKind)) != "tbf\x00" {
		return 0
	}
	options := attribute(m.Data[tcmsgBytes:], tcaOptions)
	if rate := attribute(options, tbfRate64); len(rate) == 8 {
		return float64(binary.NativeEndian.Uint64(rate))
	}
	if parameters := attribute(options, tbfParameters); len(parameters) >= tbfRateAt+4 {
		return float64(binary.NativeEndian.Uint32(parameters[tbfRateAt:]))
	}
	return 0
}

func attribute(list []byte, kind uint16) []byte {
	for len(list) >= unix.SizeofRtAttr {
		size := int(binary.NativeEndian.Uint16(list))
		if size < unix.SizeofRtAttr || size > len(list) {
			break
		}
		if binary.NativeEndian.Uint16(list[2:])&^unix.NLA_F_NESTED == kind {
			return list[unix.SizeofRtAttr:size]
		}
		list = list[min((size+3)&^3, len(list)):]
	}
	return nil
}

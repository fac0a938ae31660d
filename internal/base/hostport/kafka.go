package hostport

// Kafka splits an address at its last colon, with or without brackets, and Java reads more forms of IPv4 than Go.

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// fromKafkaForm rewrites a host:port of Kafka for package net, and leaves other text unchanged.
func fromKafkaForm(text string, portIsOptional bool) string {
	colon := strings.LastIndexByte(text, ':')
	_, err := strconv.ParseUint(text[colon+1:], 10, 16)
	if colon < 0 || err != nil {
		return text
	}
	host := strings.TrimSuffix(strings.TrimPrefix(text[:colon], "["), "]")
	// fd00::1:2345 is a host, and fd00::1 is another one. No host has an address such as ::1:9092.
	lacksPort := portIsOptional && isIP(text) && host != "::1"
	if lacksPort || strings.Contains(host, ":") && !isIP(host) {
		return text
	}
	return net.JoinHostPort(expandIPv4(host), text[colon+1:])
}

func isIP(text string) bool {
	ip, err := netip.ParseAddr(text)
	return err == nil && !strings.Contains(ip.Zone(), ":") // a zone would include the port
}

// expandIPv4 reads forms such as 0, 127.1 and 010.000.000.001. The numbers are decimal, and the last fills the remaining bytes.
func expandIPv4(host string) string {
	parts := strings.Split(host, ".")
	if len(parts) > net.IPv4len {
		return host
	}
	var ip uint64
	for i, part := range parts {
		bits := 8
		if i == len(parts)-1 {
			bits = 32 - 8*i
		}
		number, err := strconv.ParseUint(part, 10, bits)
		if err != nil {
			return host
		}
		ip = ip<<bits | number
	}
	if ip != 0 && ip>>24 == 0 { // no host has such an address, so it is a name
		return host
	}
	return net.IPv4(byte(ip>>24), byte(ip>>16), byte(ip>>8), byte(ip)).String()
}

package server

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// address is a host and a port.
type address struct {
	host string
	port uint16
}

// parseAddress reads "host:port" and Kafka's "PLAINTEXT://host:port".
func parseAddress(text string) (address, error) {
	rest := text
	if scheme, after, found := strings.Cut(text, "://"); found {
		if !strings.EqualFold(scheme, "PLAINTEXT") {
			return address{}, fmt.Errorf("%q: expected host:port", text)
		}
		rest = after
	}
	if strings.Contains(rest, ",") {
		return address{}, fmt.Errorf("%q: expected a single address", text)
	}
	host, port, err := net.SplitHostPort(rest)
	if err != nil {
		return address{}, fmt.Errorf("%q is not host:port", text)
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return address{}, fmt.Errorf("%q: %q is not a port", text, port)
	}
	return address{host: host, port: uint16(number)}, nil
}

// String returns host:port.
func (a address) String() string { return net.JoinHostPort(a.host, strconv.Itoa(int(a.port))) }

// everywhere says that the address stands for all addresses of the machine,
// which nobody can connect to from elsewhere.
func (a address) everywhere() bool {
	if a.host == "" {
		return true
	}
	ip, err := netip.ParseAddr(a.host)
	return err == nil && ip.IsUnspecified()
}

// loopback says that only this machine can connect to the address.
func (a address) loopback() bool {
	if a.host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(a.host)
	return err == nil && ip.IsLoopback()
}

// clashes says that nobody can listen at both addresses. Port 0 is a free one each time. A name that only the
// network knows may stand for any address: that is found out by listening there.
func (a address) clashes(b address) bool {
	return a.port == b.port && a.port != 0 && (a.everywhere() || b.everywhere() || a.listens() == b.listens())
}

// listens is the host as it is listened at: localhost, and an IPv4 address in IPv6, are written in several ways.
func (a address) listens() string {
	if strings.EqualFold(a.host, "localhost") {
		return "127.0.0.1"
	}
	if ip, err := netip.ParseAddr(a.host); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(a.host)
}

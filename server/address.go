package server

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"ringlog/internal/base/hostport"
)

// address is a host and a port.
type address struct {
	host string
	port uint16
}

// parseAddress reads "host:port" and Kafka's "PLAINTEXT://host:port".
func parseAddress(text string) (address, error) {
	a, err := hostport.Parse(text, hostport.NoDefault)
	if host, port, _ := net.SplitHostPort(strings.TrimPrefix(text, plaintext+"://")); err != nil && !strings.Contains(text, ",") {
		if number, err := strconv.ParseUint(port, 10, 16); err == nil { // see hostWarnings
			return address{host, uint16(number)}, nil
		}
	}
	switch {
	case errors.Is(err, hostport.ErrCredentials):
		return address{}, err
	case err != nil:
		return address{}, fmt.Errorf("%q: %w", text, err)
	case a.Scheme != "" && a.Scheme != plaintext:
		return address{}, fmt.Errorf("%q: expected host:port", text)
	}
	return address{a.Host, a.Port}, nil
}

// hostWarnings names malformed hosts. They are no errors, because a broker works as long as nobody needs that address.
func (r *resolved) hostWarnings() (warnings []SettingWarning) {
	check := func(setting string, a address) {
		if _, err := hostport.Parse(a.String(), hostport.NoDefault); err != nil {
			warnings = append(warnings, SettingWarning{setting, fmt.Sprintf("the host for port %d is malformed: %v", a.port, err), "nothing can connect to that address", "correct the host", true})
		}
	}
	listeners, _ := parseListeners(r.AdvertisedAddr) // resolve reports the errors
	for _, entry := range listeners {
		check("advertised.listeners", entry.address)
	}
	peers, _ := parsePeers(r.Cluster.Peers)
	for _, entry := range peers {
		check("peers", entry.address)
	}
	if r.peering != nil && slices.ContainsFunc(peers, r.lacksSecurityOf) {
		warnings = append(warnings, SettingWarning{"peers", "as in Kafka, a prefix such as SSL:// turns nothing on",
			"the peer port lacks that protection", "give PEER that protocol in " + protocolMapSetting + ", or remove the prefix", true})
	}
	native, _ := parseAddress(r.NativeAdvertisedAddr)
	check("native-advertised-addr", native)
	return warnings
}

func (r *resolved) lacksSecurityOf(peer peerEntry) bool {
	return strings.HasSuffix(peer.scheme, "SSL") && r.peerTLS == nil || strings.HasPrefix(peer.scheme, "SASL") && r.peerAccess.Key == nil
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

// resolveListenAddress picks the same IP address as net.Listen. Tests replace it.
var resolveListenAddress = net.ResolveTCPAddr

// loopback reports whether only this machine can connect to a listener at the address.
// The hosts file or DNS can give localhost a routable one.
func (a address) loopback() bool {
	if !a.namesLoopback() {
		return false
	}
	at, err := resolveListenAddress("tcp", a.String())
	return err == nil && at.IP.IsLoopback()
}

// namesLoopback reports whether the address means the machine of whoever dials it. For access, use loopback.
func (a address) namesLoopback() bool {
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
	return hostport.CanonicalHost(a.host)
}

package server

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"ringlog/frontend/security"
	"ringlog/meta"
	"ringlog/raftctl"
)

// Kafka's files for separate roles lack two addresses that Ringlog needs: a broker has no controller listener, and a
// controller need not advertise one. This file derives them.

// deriveBrokerPeerAddress puts the peer port on the host of the inter-broker listener, at the controllers' port.
func (r *resolved) deriveBrokerPeerAddress(peers []peerEntry) {
	p := r.peering
	p.anyPort, p.listen = true, address{"127.0.0.1", peers[0].port}
	if slices.ContainsFunc(peers, func(e peerEntry) bool { return !e.namesLoopback() }) && !r.joinedOnLoopback() {
		model := r.listenerConfig
		for _, e := range r.listeners {
			if strings.EqualFold(e.name, r.security[security.InterBrokerListener]) {
				model = e
			}
		}
		p.listen.host, p.advertised.host = model.listen.host, model.advertise(model.listen).host
	}
	if slices.ContainsFunc(r.clientEndpoints(), func(e *listenerConfig) bool { return e.listen.clashes(p.listen) }) {
		p.listen.port = 0
	}
}

// joinedOnLoopback reports whether the data directory records the default peer address of older releases. Such a
// node keeps it, so that an upgrade does not open its peer port to the network.
func (r *resolved) joinedOnLoopback() bool {
	path := raftctl.Path(r.DataDir)
	stored, err := raftctl.Inspect(path)
	if errors.Is(err, raftctl.ErrLocked) { // the configuration of a running broker is being checked
		stored, err = raftctl.InspectCopy(path)
	}
	if err != nil {
		return false // a new node, or startup reports the error
	}
	m, _ := stored.Image.Member(r.nodeID)
	return m.PeerAddress == address{"127.0.0.1", defaultPeerPort}.String()
}

// controllerHost returns the host that a dedicated controller on all interfaces advertises: that of the entry in
// peers that stands for this machine, or else the host name.
func controllerHost(peers []peerEntry, port uint16, hostname string) string {
	label := func(host string) string {
		first, _, _ := strings.Cut(strings.ToLower(host), ".")
		return first
	}
	for _, e := range peers {
		ip, err := netip.ParseAddr(e.host)
		if e.port == port && (e.namesLoopback() || err == nil && isLocalAddress(ip) || err != nil && label(e.host) == label(hostname)) {
			return e.host
		}
	}
	return hostname
}

func (r *resolved) defaultPeerHost(peers []peerEntry) string {
	if !r.isController() {
		return r.advertise(r.listen).host
	}
	hostname, _ := os.Hostname() // without one, the address is rejected as a wildcard
	return controllerHost(peers, r.peering.listen.port, hostname)
}

func isLocalAddress(ip netip.Addr) bool {
	interfaces, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || slices.ContainsFunc(interfaces, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip.Unmap()
	})
}

// sharesMachine reports whether one of the seeds is on this machine.
func (p *peering) sharesMachine(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, hostLookupTimeout)
	defer cancel()
	return slices.ContainsFunc(p.seeds, func(seed string) bool {
		host, _, _ := net.SplitHostPort(seed)
		addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		return slices.ContainsFunc(addresses, isLocalAddress)
	})
}

// open opens the peer port. A derived address prefers the port of the last run, leaves the controllers' port to a
// controller on this machine, and falls back to any free port.
func (p *peering) open(ctx context.Context, stored *meta.Image, node int32) (listener net.Listener, err error) {
	ports := []uint16{p.listen.port}
	if p.anyPort {
		m, _ := stored.Member(node)
		if last, err := parseAddress(m.PeerAddress); err == nil {
			ports[0] = last.port
		} else if p.sharesMachine(ctx) {
			ports = nil
		}
		ports = append(ports, 0)
	}
	for _, port := range ports {
		if listener, err = new(net.ListenConfig).Listen(ctx, "tcp", address{p.listen.host, port}.String()); err == nil {
			p.listen.port = uint16(listener.Addr().(*net.TCPAddr).Port)
			break
		}
	}
	return listener, err
}

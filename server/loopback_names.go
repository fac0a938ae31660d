package server

// Debian and Ubuntu map a machine's own name to 127.0.1.1, so a listener with that name is closed to other machines.
// The broker says so. It does not bind another address, which could open a port that was private before an upgrade.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// hostResolver is the part of net.Resolver that tests replace.
type hostResolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// boundIP returns the address that net.Listen picks for host, or the zero value.
func boundIP(ctx context.Context, resolver hostResolver, host string) netip.Addr {
	all, _ := resolver.LookupNetIP(ctx, "ip", host) // listening or dialing reports the error
	if len(all) == 0 {
		return netip.Addr{}
	}
	return all[max(0, slices.IndexFunc(all, func(ip netip.Addr) bool { return ip.Unmap().Is4() }))].Unmap()
}

// isMachineName reports whether host is a name that other machines could use too.
func isMachineName(host string) bool {
	_, notIP := netip.ParseAddr(host)
	return notIP != nil && host != "" && !strings.Contains(strings.ToLower(host), "localhost")
}

func (r *resolved) loopbackNameWarnings(ctx context.Context, resolver hostResolver) (all []SettingWarning) {
	ctx, cancel := context.WithTimeout(ctx, hostLookupTimeout)
	defer cancel()
	var seeds []string
	if r.peering != nil {
		seeds = r.peering.seeds
	}
	isRemote := func(seed string) bool {
		host, _, _ := net.SplitHostPort(seed)
		return !boundIP(ctx, resolver, host).IsLoopback()
	}
	check := func(setting string, at address, consequence, alternative string) {
		if !isMachineName(at.host) {
			return
		}
		ip := boundIP(ctx, resolver, at.host)
		if !ip.IsLoopback() {
			return
		}
		hasRemotePeer := slices.ContainsFunc(seeds, isRemote)
		if isLocalCluster := len(seeds) > 1 && !hasRemotePeer; !isLocalCluster {
			all = append(all, SettingWarning{setting, fmt.Sprintf("%s resolves to the loopback address %s on this machine", at.host, ip),
				fmt.Sprintf("other machines cannot connect to port %d%s", at.port, consequence),
				fmt.Sprintf("give %s this machine's network address in /etc/hosts, or %s", at.host, alternative), hasRemotePeer})
		}
	}
	if p := r.peering; p != nil {
		check("peer-addr", p.listen, ", so this node cannot form a cluster with them",
			fmt.Sprintf("set peer-addr=0.0.0.0:%d and peer-advertise=%s", p.listen.port, p.advertise(p.listen)))
	}
	for _, e := range r.clientEndpoints() {
		if slices.Contains(r.listeners, e) {
			check("listeners", e.listen, "", fmt.Sprintf("put %s://0.0.0.0:%d in listeners and %[1]s://%[3]s in advertised.listeners", e.name, e.listen.port, e.advertise(e.listen)))
		} else {
			check(strings.ToLower(e.name)+"-addr", e.listen, "", "listen on that address")
		}
	}
	if admin, err := parseAddress(r.AdminAddr); err == nil && r.AdminAllowRemote {
		check("admin-addr", admin, "", "listen on that address")
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		all = append(all, SettingWarning{Setting: "listeners", Problem: "not checked: the lookup of the host names has timed out",
			Consequence: "a name that resolves to a loopback address would not be noticed", Remedy: "check this machine's DNS servers"})
	}
	return all
}

// isExposed reports whether other machines can connect to a bound address.
func isExposed(bound net.Addr) bool {
	at, ok := bound.(*net.TCPAddr)
	return !ok || !at.IP.IsLoopback()
}

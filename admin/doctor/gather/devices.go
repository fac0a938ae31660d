package gather

import (
	"context"
	"net"
	"slices"

	"ringlog/admin/doctor"
	"ringlog/internal/base/affinity"
)

// DiskDevice returns the block device under path, which need not exist yet, and its NUMA nodes. It is zero without one.
func DiskDevice(path string) doctor.Device {
	var f doctor.Facts
	if at, err := nearest(path); err == nil {
		gatherFileSystem(&f, at)
	}
	if f.Directory.Device == "" {
		return doctor.Device{}
	}
	return doctor.Device{Name: f.Directory.Device, Nodes: affinity.System.DiskNodes(f.Directory.Device)}
}

// NetworkDevices returns the interfaces through which clients reach hosts, and their NUMA nodes.
func NetworkDevices(ctx context.Context, hosts []string) (devices []doctor.Device) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	local := interfaceAddresses()
	var names []string
	for _, host := range hosts {
		addresses, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // an unknown host may be on any interface
		names = append(names, interfacesFor(addresses, local)...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		devices = append(devices, doctor.Device{Name: name, Nodes: affinity.System.InterfaceNodes(name)})
	}
	return devices
}

type interfaceAddress struct {
	name string
	ip   net.IP
}

func interfaceAddresses() (all []interfaceAddress) {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		for _, address := range addresses {
			if n, ok := address.(*net.IPNet); ok && i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp && n.IP.IsGlobalUnicast() {
				all = append(all, interfaceAddress{i.Name, n.IP})
			}
		}
	}
	return all
}

// interfacesFor returns the owners of addresses. An address that is not local, as behind NAT, may arrive on any interface.
func interfacesFor(addresses []net.IP, local []interfaceAddress) []string {
	var owners, all []string
	for _, l := range local {
		if all = append(all, l.name); slices.ContainsFunc(addresses, l.ip.Equal) {
			owners = append(owners, l.name)
		}
	}
	if len(owners) > 0 || slices.ContainsFunc(addresses, net.IP.IsLoopback) {
		return owners
	}
	return all
}

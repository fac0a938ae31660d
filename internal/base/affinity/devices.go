package affinity

import (
	"os"
	"path/filepath"
	"strings"
)

// DiskNodes returns the nodes of the hardware under a block device, such as "dm-0". It is empty if they are unknown.
func (s Sysfs) DiskNodes(name string) Set {
	return deviceNodes(filepath.Join(string(s), "class/block", name), map[string]bool{})
}

// InterfaceNodes is DiskNodes for a network interface.
func (s Sysfs) InterfaceNodes(name string) Set {
	return deviceNodes(filepath.Join(string(s), "class/net", name), map[string]bool{})
}

func deviceNodes(link string, seen map[string]bool) (nodes Set) {
	device, err := filepath.EvalSymlinks(link)
	if err != nil || seen[device] {
		return nil
	}
	seen[device] = true
	if lower := lowerDevices(device); len(lower) > 0 {
		for _, link := range lower {
			nodes = nodes.With(deviceNodes(link, seen)...)
		}
		return nodes
	}
	for ; len(nodes) == 0 && strings.Contains(device, "/devices/"); device = filepath.Dir(device) {
		nodes = readSet(device, "numa_node") // usually of a PCI function
	}
	return nodes
}

// lowerDevices returns what a virtual device is made of.
func lowerDevices(device string) []string {
	parent := filepath.Dir(device)
	switch active := readText(device, "bonding/active_slave"); {
	case readText(device, "partition") != "":
		return []string{parent}
	case strings.HasPrefix(filepath.Base(parent), "nvme-subsys"): // NVMe multipath: the subsystem links to its controllers
		return links(parent, "nvme")
	case active != "" && strings.HasPrefix(readText(device, "bonding/mode"), "active-backup"):
		return []string{filepath.Join(device, "lower_"+active)}
	}
	return append(links(filepath.Join(device, "slaves"), ""), links(device, "lower_")...) // md and dm; bonds, bridges and VLANs
}

func links(directory, prefix string) (paths []string) {
	entries, _ := os.ReadDir(directory) // most devices have no such directory
	for _, entry := range entries {
		if entry.Type() == os.ModeSymlink && strings.HasPrefix(entry.Name(), prefix) {
			paths = append(paths, filepath.Join(directory, entry.Name()))
		}
	}
	return paths
}

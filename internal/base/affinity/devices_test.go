package affinity_test

import (
	"testing"

	"ringlog/test/kit/sysfstest"
)

func TestDeviceNodes(t *testing.T) {
	tree := sysfstest.Tree(t, "qemu-numa")
	for name, want := range map[string]string{
		"nvme1n1": "0", "nvme1n1p1": "0",
		"nvme0n1": "1", "nvme0n1p1": "1", // multipath
		"md0": "0-1", "dm-0": "0-1", "missing": "",
	} {
		if got := tree.DiskNodes(name).String(); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	for name, want := range map[string]string{
		"eth0": "1", "eth2": "0", "lo": "", "bond0": "", "bond2": "0-1",
		"bond1": "1", "bond1.7": "1", // the backup link is on node 0
	} {
		if got := tree.InterfaceNodes(name).String(); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if got := sysfstest.Tree(t, "small-vm").DiskNodes("vda"); len(got) > 0 {
		t.Errorf("numa_node -1 was read as %s", got)
	}
}

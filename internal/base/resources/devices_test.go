package resources

import (
	"fmt"
	"testing"
)

func TestDiskLimitsAreFoundBelowEveryFileSystem(t *testing.T) {
	for _, test := range []struct{ device, mount, want string }{
		{"8:0", "ext4 /dev/sda rw", "[8:0] [10]"},
		{"253:0", "xfs /dev/mapper/vg-a rw", "[253:0] [20]"},
		{"0:40", "btrfs /dev/sda rw", "[253:0 8:0] [10 20]"},
		{"0:40", "btrfs /dev/mapper/vg-a rw", "[253:0 8:0] [10 20]"},
		{"0:40", "btrfs /dev/root rw", "[] [30 10 20]"},
		{"0:40", `overlay overlay rw,upperdir=/upper\040dir`, "[8:0] [10]"},
		{"0:40", "overlay overlay rw,upperdir=/only/on/the/host", "[] [30 10 20]"},
		{"0:40", "zfs tank rw", "[] [30 10 20]"},
		{"0:40", "tmpfs tmpfs rw", "[] []"},
	} {
		fs := writeRoot(t, map[string]string{
			"proc/self/mountinfo":                                 "1 0 8:0 / / rw - ext4 /dev/sda rw\n2 1 " + test.device + " / /data rw - " + test.mount,
			"data/log":                                            "",
			"upper dir/log":                                       "",
			"sys/dev/block/8:0/stat":                              "1",
			"sys/dev/block/253:0/stat":                            "1",
			"sys/dev/block/253:0/slaves/sdb/dev":                  "8:16",
			"sys/fs/btrfs/a/devices/sdc/dev":                      "8:32",
			"sys/fs/btrfs/b/devices/sda/dev":                      "8:0",
			"sys/fs/btrfs/b/devices/dm-0/dev":                     "253:0",
			"sys/fs/btrfs/b/devices/dm-0/dm/name":                 "vg-a",
			"sys/fs/cgroup/io.max":                                "8:0 wbps=10\n8:16 wbps=20\n",
			"sys/fs/cgroup/blkio/blkio.throttle.read_iops_device": "8:32 30\n",
		})
		reading, names, limits := fs.read(fs.devicesOf("/data"), nil), []string{}, []float64{}
		for _, d := range reading.Devices {
			names = append(names, d.Name)
		}
		for _, c := range reading.Caps {
			limits = append(limits, c.PerSecond)
		}
		if got := fmt.Sprint(names, limits); got != test.want {
			t.Errorf("%s: devices and limits are %s, want %s", test.mount, got, test.want)
		}
	}
}

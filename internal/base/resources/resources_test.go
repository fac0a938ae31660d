package resources

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"ringlog/internal/base/affinity"
)

func writeRoot(t *testing.T, files map[string]string) root {
	directory, err := filepath.EvalSymlinks(t.TempDir())
	for name, text := range files {
		file := filepath.Join(directory, name)
		if err != nil || os.MkdirAll(filepath.Dir(file), 0o700) != nil || os.WriteFile(file, []byte(text), 0o600) != nil {
			t.Fatal("cannot write", file)
		}
	}
	return root(directory)
}

func TestReadBothCgroupVersions(t *testing.T) {
	const groups = "sys/fs/cgroup/"
	host := map[string]string{
		"proc/self/stat":                   "7 (a) b) S 1 1 1 0 0 0 0 0 0 0 300 100",
		"proc/self/task/7/status":          "Name:\ta\nCpus_allowed_list:\t1\n",
		"proc/self/task/8/status":          "Cpus_allowed_list:\t2-63\n",
		"proc/stat":                        "cpu  9 9 9 9 9\ncpu0 0 0 0 900 0\ncpu1 0 0 0 100 50\ncpu2 0 0 0 50 0\n",
		"proc/self/net/dev":                " face |bytes\n  eth0: 11 0 0 0 0 0 0 0 12\n veth0: 13 0 0 0 0 0 0 0 14\n",
		"sys/class/net/eth0/speed":         "1000",
		"sys/class/net/eth0/device/uevent": "DRIVER=igb",
		"sys/class/net/veth0/speed":        "10000",
		"sys/dev/block/8:1/stat":           "1 0 2 0 3 0 4 0 0 5000 6000",
		"sys/dev/block/8:1/uevent":         "MAJOR=8\nDEVNAME=sda1\n",
		"sys/dev/block/8:1/partition":      "1",
		"sys/dev/block/8:1/../dev":         "8:0",
	}
	want := Use{CPU: CPU{Seconds: 4, Allowed: affinity.Set{1, 2}, IdleSeconds: 2, QuotaCores: 0.5, ThrottledSeconds: 3},
		Devices: []Device{{"sda1", 1024, 1, 2048, 3, 5, 6}},
		Caps: []Cap{{DiskOperations, "cgroup limit on writes to sda1", 3000, 77}, {LinkBytes, "inbound speed of eth0", 125e6, 11},
			{LinkBytes, "outbound speed of eth0", 125e6, 12}, {LinkBytes, "tbf limit on veth0", 1e6, 14}}}
	for version, files := range map[string]map[string]string{
		"v1": {
			"proc/self/cgroup":                                      "2:blkio:/pod/c\n1:cpu:/pod/c\n",
			groups + "cpu/pod/c/cpu.cfs_quota_us":                   "-1",
			groups + "cpu/pod/cpu.cfs_quota_us":                     "50000",
			groups + "cpu/pod/cpu.cfs_period_us":                    "100000",
			groups + "cpu/pod/cpu.stat":                             "nr_periods 90\nnr_throttled 30\n",
			groups + "blkio/pod/c/blkio.throttle.write_iops_device": "8:16 5\n8:0 3000\n",
			groups + "blkio/pod/c/blkio.throttle.io_serviced":       "8:0 Read 1\n8:0 Write 77\n",
		},
		"v2": {
			"proc/self/cgroup":       "0::/pod/c\n",
			groups + "pod/c/cpu.max": "max 100000",
			groups + "pod/cpu.max":   "50000 100000",
			groups + "pod/cpu.stat":  "nr_periods 90\nnr_throttled 30\n",
			groups + "pod/io.max":    "8:0 rbps=max wbps=max riops=max wiops=3000\n",
			groups + "pod/io.stat":   "8:0 rbytes=1 wbytes=2 rios=3 wios=77 dbytes=0 dios=0\n",
		},
	} {
		maps.Copy(files, host)
		if got := writeRoot(t, files).read([]string{"0:30", "8:1"}, map[string]float64{"veth0": 1e6}); !reflect.DeepEqual(got.Use, want) {
			t.Errorf("%s: got %+v", version, got.Use)
		}
	}
}

func TestSinceOmitsWhatChanged(t *testing.T) {
	before := Reading{Use{Seconds: 1, Caps: []Cap{{DiskBytes, "a", 10, 5}, {DiskBytes, "b", 10, 5}}}, 1, map[string]float64{"1": 9, "2": 1}, []float64{7, 0}, nil}
	now := Reading{Use{Seconds: 4, Caps: []Cap{{DiskBytes, "a", 10, 25}, {DiskBytes, "b", 20, 25}}}, 1, map[string]float64{"1": 10, "2": 3}, []float64{8, 2}, nil}
	want := Use{Seconds: 3, SaturatedSeconds: 2, CPU: CPU{BusiestThreadSeconds: 2}, Caps: []Cap{{DiskBytes, "a", 10, 20}}}
	if got, ok := now.Since(before); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	before.Waited, now.Waited = []float64{9, 1}, []float64{10, 3.5}
	if got, _ := now.Since(before); got.DiskWaitSeconds == nil || *got.DiskWaitSeconds != 2.5 {
		t.Errorf("the longest wait for a disk is %v, want 2.5 s", got.DiskWaitSeconds)
	}
	now.Process++
	if _, ok := now.Since(before); ok {
		t.Error("counters were compared across a restart")
	}
}

package procfs

import (
	"maps"
	"strings"
	"testing"
)

// Each layout has a limit of 1,000 bytes and half a core somewhere, and may have higher ones elsewhere.
func TestTheLowestLimitAppliesInEveryLayout(t *testing.T) {
	const (
		hostV1      = "1 0 0:1 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n2 0 0:2 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n"
		hostV2      = "1 0 0:1 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"
		inV1, inV2  = "4:memory:/task/box\n3:cpu,cpuacct:/task/box\n0::/\n", "0::/task/box\n"
		unlimitedV1 = "9223372036854771712\n"
	)
	type files = map[string]string
	v1 := func(group string, others files) files {
		all := files{"memory" + group + "/memory.limit_in_bytes": "1000\n",
			"cpu,cpuacct" + group + "/cpu.cfs_quota_us": "50000\n", "cpu,cpuacct" + group + "/cpu.cfs_period_us": "100000\n"}
		maps.Copy(all, others)
		return all
	}
	const half = "50000 100000\n"
	for name, layout := range map[string]struct {
		own, mounts string
		files       files
	}{
		"v1, own group": {inV1, hostV1, v1("/task/box", nil)},
		"v1, parent":    {inV1, hostV1, v1("/task", files{"memory/task/box/memory.limit_in_bytes": "2000"})},
		"v1, container": {inV1, strings.ReplaceAll(hostV1, " / ", " /task/box "), v1("", nil)},
		"v1, hidden parent": {inV1, strings.ReplaceAll(hostV1, " / ", " /task/box "), v1("", files{"memory/memory.limit_in_bytes": unlimitedV1,
			"memory/memory.stat": "rss 1\nhierarchical_memory_limit 1000\nhierarchical_memsw_limit 9\n"})},
		"v2, own group":   {inV2, hostV2, files{"task/box/memory.max": "1000", "task/box/memory.high": "2000", "task/box/cpu.max": half}},
		"v2, parent":      {inV2, hostV2, files{"task/box/memory.max": "max", "task/memory.high": "1000", "task/box/cpu.max": "200000 100000", "task/cpu.max": half}},
		"v2, namespace":   {"0::/\n", hostV2, files{"memory.max": "1000", "cpu.max": half}},
		"v2, subtree":     {inV2, strings.ReplaceAll(hostV2, " / ", " /task "), files{"memory.max": "3000", "box/memory.max": "1000", "box/cpu.max": half}},
		"v2, other mount": {inV2, strings.ReplaceAll(hostV2, "/cgroup ", "/cgroup/unified "), files{"unified/task/memory.max": "1000", "unified/task/cpu.max": half}},
	} {
		layout.files["/proc/self/cgroup"], layout.files["/proc/self/mountinfo"] = layout.own, layout.mounts
		read := Files(func(path string) string { return layout.files[strings.TrimPrefix(path, "/sys/fs/cgroup/")] })
		if memory, cores := read.MemoryLimit(), read.CPULimit().Cores; memory != 1000 || cores != 0.5 {
			t.Errorf("%s: %d bytes and %v cores", name, memory, cores)
		}
	}
	none := files{"/sys/fs/cgroup/memory/memory.stat": "hierarchical_memory_limit " + unlimitedV1, "/sys/fs/cgroup/cpu.max": "max 100000"}
	if read := Files(func(path string) string { return none[path] }); read.MemoryLimit() != 0 || read.CPUQuotas() != nil {
		t.Errorf("without limits: %d bytes and %v", read.MemoryLimit(), read.CPUQuotas())
	}
}

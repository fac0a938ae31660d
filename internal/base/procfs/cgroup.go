package procfs

// A process is subject to the limits of its own control group and of all its ancestors, in either version of cgroups.
// A container may see only a subtree of the hierarchy.

import (
	"path"
	"slices"
	"strconv"
	"strings"
)

// Files returns the text of a file of /proc or /sys, or "" if it cannot be read.
type Files func(path string) string

// Groups returns the directories of the process's groups and of their visible ancestors, innermost first.
func (read Files) Groups(controllerV1 string) (v1, v2 []string) {
	groupV1, groupV2 := "/", "/"
	for line := range strings.Lines(read("/proc/self/cgroup")) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) != 3:
		case f[0] == "0":
			groupV2 = f[2]
		case slices.Contains(strings.Split(f[1], ","), controllerV1):
			groupV1 = f[2]
		}
	}
	mountV1, mountV2 := Mount{Root: "/", Point: "/sys/fs/cgroup/" + controllerV1}, Mount{Root: "/", Point: "/sys/fs/cgroup"}
	for line := range strings.Lines(read("/proc/self/mountinfo")) {
		switch m, _ := parseMount(line); {
		case m.Kind == "cgroup" && slices.Contains(m.Options, controllerV1) && under(m.Root, groupV1):
			mountV1 = m
		case m.Kind == "cgroup2" && under(m.Root, groupV2):
			mountV2 = m
		}
	}
	return mountV1.ancestry(groupV1), mountV2.ancestry(groupV2)
}

func (m Mount) ancestry(group string) (directories []string) {
	for group = path.Clean("/" + strings.TrimPrefix(group, m.Root)); group != "/"; group = path.Dir(group) {
		directories = append(directories, path.Join(m.Point, group))
	}
	return append(directories, m.Point)
}

// unlimitedBytes is below the number with which version 1 says that there is no limit.
const unlimitedBytes = 1 << 60

// MemoryLimit returns the lowest limit on the process's memory in bytes, or 0 if there is none. memory.high counts as
// one, because the kernel stalls a process above it that has nothing to reclaim.
func (read Files) MemoryLimit() (limit int64) {
	consider := func(text string) {
		bytes, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
		if err == nil && bytes > 0 && bytes < unlimitedBytes && (limit == 0 || bytes < limit) {
			limit = bytes
		}
	}
	v1, v2 := read.Groups("memory")
	for _, directory := range v1 {
		consider(read(directory + "/memory.limit_in_bytes"))
		for line := range strings.Lines(read(directory + "/memory.stat")) { // includes the ancestors that are not mounted
			if value, found := strings.CutPrefix(line, "hierarchical_memory_limit "); found {
				consider(value)
			}
		}
	}
	for _, directory := range v2 {
		consider(read(directory + "/memory.max"))
		consider(read(directory + "/memory.high"))
	}
	return limit
}

// CPUQuota is the limit of one group on processor time.
type CPUQuota struct {
	// StatFile reports how much the group was throttled.
	StatFile             string
	Cores, PeriodSeconds float64
}

// CPUQuotas returns the quotas that apply to the process, innermost first.
func (read Files) CPUQuotas() (quotas []CPUQuota) {
	consider := func(directory, quotaText, periodText string) {
		quota, _ := strconv.ParseFloat(strings.TrimSpace(quotaText), 64) // "max" is no limit
		period, _ := strconv.ParseFloat(strings.TrimSpace(periodText), 64)
		if quota > 0 && period > 0 {
			quotas = append(quotas, CPUQuota{directory + "/cpu.stat", quota / period, period / 1e6})
		}
	}
	v1, v2 := read.Groups("cpu")
	for _, directory := range v1 {
		consider(directory, read(directory+"/cpu.cfs_quota_us"), read(directory+"/cpu.cfs_period_us"))
	}
	for _, directory := range v2 {
		quota, period, _ := strings.Cut(read(directory+"/cpu.max"), " ")
		consider(directory, quota, period)
	}
	return quotas
}

// CPULimit returns the lowest quota, or the zero value if there is none.
func (read Files) CPULimit() (lowest CPUQuota) {
	for _, quota := range read.CPUQuotas() {
		if lowest.Cores == 0 || quota.Cores < lowest.Cores {
			lowest = quota
		}
	}
	return lowest
}

package resources

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/affinity"
	"ringlog/internal/base/procfs"
)

const (
	sectorBytes = 512
	threadsMax  = 1024
)

var started = time.Now()

// Read returns the counters of this process, and of the devices that hold the directories.
func Read(directories ...string) Reading {
	var devices []string
	for _, directory := range directories {
		devices = append(devices, root("").devicesOf(directory)...)
	}
	slices.Sort(devices)
	r := root("").read(slices.Compact(devices), shapedRates())
	r.Process, r.Seconds = started.UnixNano(), time.Since(started).Seconds()
	r.Storage = root("").storage(directories)
	return r
}

// root is the directory that has /proc and /sys.
type root string

func (fs root) text(file string) string {
	text, _ := os.ReadFile(string(fs) + file) // every file is optional
	return strings.TrimSpace(string(text))
}

// after returns the rest of the first line that starts with prefix.
func after(text, prefix string) string {
	for line := range strings.Lines(text) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			return strings.TrimSpace(rest)
		}
	}
	return ""
}

// field is 0 for what is missing or not a number, such as "max".
func field(text string, index int) (value float64) {
	if fields := strings.Fields(text); index < len(fields) {
		value, _ = strconv.ParseFloat(fields[index], 64)
	}
	return value
}

func (fs root) read(devices []string, shaped map[string]float64) (r Reading) {
	if boot := fs.text("/proc/sys/kernel/random/boot_id"); boot != "" {
		r.Host = fmt.Sprintf("%.6x", sha256.Sum256([]byte(boot)))
	}
	r.CPU, r.Threads = fs.cpu()
	for _, number := range devices {
		stat, name := fs.text(blockDevices+number+"/stat"), fs.deviceName(number)
		if stat == "" {
			continue
		}
		r.Devices = append(r.Devices, Device{name, field(stat, 2) * sectorBytes, field(stat, 0),
			field(stat, 6) * sectorBytes, field(stat, 4), field(stat, 9) / 1000, field(stat, 10) / 1000})
	}
	for _, disk := range fs.throttledDisks(devices) {
		r.Caps = append(r.Caps, fs.diskCaps(disk.number, disk.name)...)
	}
	r.Caps = append(r.Caps, fs.linkCaps(shaped)...)
	return r
}

func (fs root) cpuSeconds(task string) float64 {
	stat := fs.text(task + "/stat")
	stat = stat[strings.LastIndex(stat, ")")+1:]
	return (field(stat, 11) + field(stat, 12)) / procfs.TicksPerSecond
}

func (fs root) cpu() (cpu CPU, threads map[string]float64) {
	threads = map[string]float64{}
	tasks, _ := os.ReadDir(string(fs) + "/proc/self/task")
	var allowed affinity.Set
	for _, task := range tasks[:min(len(tasks), threadsMax)] {
		directory := "/proc/self/task/" + task.Name()
		own, _ := affinity.ParseSet(after(fs.text(directory+"/status"), "Cpus_allowed_list:"))
		threads[task.Name()], allowed = fs.cpuSeconds(directory), allowed.With(own...)
	}
	times := procfs.TimesOf(fs.text("/proc/stat"), allowed) // the mask includes offline CPUs
	cpu.Allowed, cpu.IdleSeconds, cpu.StolenSeconds = times.Online, times.IdleSeconds, times.StolenSeconds
	cpu.Seconds = fs.cpuSeconds("/proc/self")
	if quota := procfs.Files(fs.text).CPULimit(); quota.Cores > 0 {
		cpu.QuotaCores = quota.Cores
		cpu.ThrottledSeconds = field(after(fs.text(quota.StatFile), "nr_throttled "), 0) * quota.PeriodSeconds
	}
	return cpu, threads
}

// throttles names the limit and the counter of each kind of I/O, in both versions of cgroups.
var throttles = []struct {
	unit                                                Unit
	what, limitV1, counterV1, rowV1, limitV2, counterV2 string
}{
	{DiskBytes, "writes to", "write_bps_device", "io_service_bytes", "Write", "wbps=", "wbytes="},
	{DiskBytes, "reads from", "read_bps_device", "io_service_bytes", "Read", "rbps=", "rbytes="},
	{DiskOperations, "writes to", "write_iops_device", "io_serviced", "Write", "wiops=", "wios="},
	{DiskOperations, "reads from", "read_iops_device", "io_serviced", "Read", "riops=", "rios="},
}

// diskCaps uses the cgroup's own counters, because a throttle counts operations before the device merges them.
func (fs root) diskCaps(number, name string) (caps []Cap) {
	v1, v2 := procfs.Files(fs.text).Groups("blkio")
	keyed := func(file, key string) string {
		_, value, _ := strings.Cut(after(fs.text(file), number+" "), key)
		return value
	}
	for _, t := range throttles {
		add := func(limit, used string) {
			c := Cap{t.unit, fmt.Sprintf("cgroup limit on %s %s", t.what, name), field(limit, 0), field(used, 0)}
			if c.PerSecond > 0 { // of two equal limits, the outer one counts more
				caps = append(slices.DeleteFunc(caps, c.sameLimit), c)
			}
		}
		prefix := v1[0] + "/blkio.throttle." // version 1 limits are not inherited
		add(after(fs.text(prefix+t.limitV1), number+" "), after(fs.text(prefix+t.counterV1), number+" "+t.rowV1))
		for _, group := range v2 {
			add(keyed(group+"/io.max", t.limitV2), keyed(group+"/io.stat", t.counterV2))
		}
	}
	return caps
}

// linkCaps ignores the speed of a virtual interface: a veth reports 10 Gbps whatever it carries.
func (fs root) linkCaps(shaped map[string]float64) (caps []Cap) {
	for line := range strings.Lines(fs.text("/proc/self/net/dev")) {
		name, counters, found := strings.Cut(strings.TrimSpace(line), ":")
		if !found {
			continue
		}
		directory, received, sent := "/sys/class/net/"+name, field(counters, 0), field(counters, 8)
		if rate := shaped[name]; rate > 0 {
			caps = append(caps, Cap{LinkBytes, "tbf limit on " + name, rate, sent})
		}
		if fs.text(directory+"/device/uevent") == "" {
			continue
		}
		if speed := field(fs.text(directory+"/speed"), 0) * 1e6 / 8; speed > 0 {
			caps = append(caps, Cap{LinkBytes, "inbound speed of " + name, speed, received}, Cap{LinkBytes, "outbound speed of " + name, speed, sent})
		}
	}
	return caps
}

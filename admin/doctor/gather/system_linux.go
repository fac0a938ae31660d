package gather

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"ringlog/admin/doctor"
	"ringlog/internal/base/procfs"
	"ringlog/net/zerocopy"
)

func gatherSystem(f *doctor.Facts) {
	var name unix.Utsname
	if err := unix.Uname(&name); err == nil {
		f.System.Kernel = unix.ByteSliceToString(name.Release[:])
	}
	f.System.Container = container()
	f.Ring.Disabled = readNumber("/proc/sys/kernel/io_uring_disabled")
	f.Ring.Seccomp = seccompMode(readText("/proc/self/status"))
	f.ZeroCopy = probeZeroCopy()
	f.Processor.Quota = procfs.Files(readText).CPULimit().Cores
	f.Clock.Source = readText("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	f.Network.Congestion, f.Network.Qdisc = readText("/proc/sys/net/ipv4/tcp_congestion_control"), readText("/proc/sys/net/core/default_qdisc")
	var clock unix.Timex // modes 0: only asks
	if _, err := unix.Adjtimex(&clock); err == nil {
		f.Clock.Synchronised = doctor.AnswerOf(clock.Status&unix.STA_UNSYNC == 0)
	}
}

func probeZeroCopy() doctor.ZeroCopy {
	splicer, err := zerocopy.New(nil, 0)
	if err != nil {
		call, failed := errors.AsType[*os.SyscallError](err)
		return doctor.ZeroCopy{Available: doctor.No, Error: err.Error(), Denied: failed && call.Syscall == "vmsplice"}
	}
	splicer.Close()
	return doctor.ZeroCopy{Available: doctor.Yes}
}

func gatherMemory(m *doctor.Memory) {
	meminfo := readText("/proc/meminfo")
	m.PhysicalBytes, m.AvailableBytes = meminfoBytes(meminfo, "MemTotal"), meminfoBytes(meminfo, "MemAvailable")
	m.GroupBytes = procfs.Files(readText).MemoryLimit()
	m.Overcommit = readNumber("/proc/sys/vm/overcommit_memory")
	m.HugePages = chosen(readText("/sys/kernel/mm/transparent_hugepage/enabled"))
}

func gatherFileSystem(f *doctor.Facts, at string) {
	d := &f.Directory
	if _, err := gatherSpace(d, at); err != nil {
		return
	}
	m, found := procfs.MountOf(readText("/proc/self/mountinfo"), at)
	if !found {
		return
	}
	d.FileSystem, d.MountPoint, d.MountOptions = m.Kind, m.Point, m.Options
	device := filepath.Join("/sys/dev/block", m.Device)
	if _, err := os.Stat(device); err != nil { // some file systems have a number of their own
		source, err := filepath.EvalSymlinks(m.Source)
		if err != nil {
			return
		}
		device = filepath.Join("/sys/class/block", filepath.Base(source))
	}
	if device, err := filepath.EvalSymlinks(device); err == nil {
		gatherDevice(d, device)
	}
}

// gatherDevice reads what sysfs has of a block device; a partition is of the device above it.
func gatherDevice(d *doctor.Directory, device string) {
	if _, err := os.Stat(filepath.Join(device, "partition")); err == nil {
		device = filepath.Dir(device)
	}
	d.Device = filepath.Base(device)
	d.WriteCache = readText(filepath.Join(device, "queue/write_cache"))
	d.SectorBytes = max(readNumber(filepath.Join(device, "queue/logical_block_size")), 0)
	switch readText(filepath.Join(device, "queue/rotational")) {
	case "1":
		d.Rotational = doctor.Yes
	case "0":
		d.Rotational = doctor.No
	}
}

// container names what kind of container this process is in, as far as it shows.
func container() string {
	if os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		return "kubernetes"
	}
	for _, mark := range [][2]string{{"/.dockerenv", "docker"}, {"/run/.containerenv", "podman"}} {
		if _, err := os.Stat(mark[0]); err == nil {
			return mark[1]
		}
	}
	if name := readText("/run/systemd/container"); name != "" {
		return name
	}
	return os.Getenv("container") // as lxc, systemd-nspawn and podman set it
}

func readText(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// readNumber reads a file with one number; -1 when there is none.
func readNumber(path string) int {
	n, err := strconv.Atoi(readText(path))
	if err != nil {
		return -1
	}
	return n
}

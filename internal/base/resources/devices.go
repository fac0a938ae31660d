package resources

// Most mounts have the number of their block device. Btrfs lists its devices in sysfs, and overlayfs writes to
// the file system of its upper directory. A container cannot see that directory, and ZFS names no device.
// Then the device's counters stay unknown, but every disk limit of the process's cgroups is reported with its use.

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/base/procfs"
)

const (
	blockDevices = "/sys/dev/block/"
	// hiddenDevice stands for devices that could not be identified.
	hiddenDevice = "hidden"
)

// devicesOf returns the major:minor numbers of the devices that hold a directory.
func (fs root) devicesOf(directory string) []string {
	m := fs.mountOf(directory)
	if upper := m.Option("upperdir"); path.IsAbs(upper) {
		m = fs.mountOf(upper)
	}
	switch {
	case m.Kind == "tmpfs" || m.Kind == "ramfs":
		return nil
	case m.Kind == "btrfs":
		return fs.btrfsDevices(path.Base(cmp.Or(fs.resolve(m.Source), m.Source)))
	case fs.text(blockDevices+m.Device+"/stat") == "":
		return []string{hiddenDevice}
	}
	return []string{m.Device}
}

// resolve returns an absolute path without symbolic links, or "" if the file is not visible.
func (fs root) resolve(file string) string {
	file, _ = filepath.Abs(file)
	file, _ = filepath.EvalSymlinks(string(fs) + file)
	return strings.TrimPrefix(file, string(fs))
}

func (fs root) mountOf(directory string) (m procfs.Mount) {
	if directory = fs.resolve(directory); directory != "" {
		m, _ = procfs.MountOf(fs.text("/proc/self/mountinfo"), directory)
	}
	return m
}

// list returns the paths of a directory's entries.
func (fs root) list(directory string) (paths []string) {
	entries, _ := os.ReadDir(string(fs) + directory) // every directory is optional
	for _, entry := range entries {
		paths = append(paths, directory+"/"+entry.Name())
	}
	return paths
}

// btrfsDevices returns all devices of the file system that has the named one.
func (fs root) btrfsDevices(name string) (numbers []string) {
	named := func(device string) bool { return path.Base(device) == name || fs.text(device+"/dm/name") == name }
	for _, system := range fs.list("/sys/fs/btrfs") {
		if devices := fs.list(system + "/devices"); slices.ContainsFunc(devices, named) {
			for _, device := range devices {
				numbers = append(numbers, fs.text(device+"/dev"))
			}
			return numbers
		}
	}
	return []string{hiddenDevice}
}

func (fs root) deviceName(number string) string {
	return cmp.Or(after(fs.text(blockDevices+number+"/uevent"), "DEVNAME="), number)
}

// disk has the number of a whole device, which is what cgroups limit, and the name of the part in use.
type disk struct{ number, name string }

// throttledDisks returns the disks whose limits apply to the devices, including those below LVM, dm-crypt and md.
func (fs root) throttledDisks(devices []string) (disks []disk) {
	for pending := slices.Clone(devices); len(pending) > 0; pending = pending[1:] {
		if pending[0] == hiddenDevice {
			pending = append(pending, fs.limitedDevices()...)
			continue
		}
		d := disk{pending[0], fs.deviceName(pending[0])}
		if fs.text(blockDevices+d.number+"/partition") != "" {
			d.number = fs.text(blockDevices + d.number + "/../dev")
		}
		if slices.ContainsFunc(disks, func(seen disk) bool { return seen.number == d.number }) {
			continue
		}
		disks = append(disks, d)
		for _, lower := range fs.list(blockDevices + d.number + "/slaves") {
			pending = append(pending, fs.text(lower+"/dev"))
		}
	}
	return disks
}

// limitedDevices returns the devices that the process's cgroups have a limit for.
func (fs root) limitedDevices() (numbers []string) {
	add := func(file string) {
		for line := range strings.Lines(fs.text(file)) {
			number, _, _ := strings.Cut(line, " ")
			numbers = append(numbers, number)
		}
	}
	v1, v2 := procfs.Files(fs.text).Groups("blkio")
	for _, t := range throttles {
		add(v1[0] + "/blkio.throttle." + t.limitV1)
	}
	for _, group := range v2 {
		add(group + "/io.max")
	}
	return numbers
}

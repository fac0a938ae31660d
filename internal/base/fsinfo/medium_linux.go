package fsinfo

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// zfsMagic is the type that statfs reports for ZFS.
const zfsMagic = 0x2fc12fc1

// MediumOf is empty if the file cannot be examined, or if its file system has no stable identity for it.
func MediumOf(path string) Medium {
	words, device := fileWords(path)
	if len(words) > 0 {
		words = append(words, deviceWords("/sys/dev/block/"+device)...)
	}
	return Medium(strings.Join(words, " "))
}

func fileWords(path string) (words []string, device string) {
	var file unix.Statx_t
	var system unix.Statfs_t
	if unix.Statfs(path, &system) != nil || unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME|unix.STATX_SUBVOL, &file) != nil {
		return nil, ""
	}
	return inodeWords(&file, &system), fmt.Sprintf("%d:%d", file.Dev_major, file.Dev_minor)
}

func inodeWords(file *unix.Statx_t, system *unix.Statfs_t) []string {
	words := []string{fmt.Sprint("inode=", file.Ino)}
	switch uint32(system.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		if file.Mask&unix.STATX_BTIME != 0 {
			words = append(words, fmt.Sprintf("born=%d.%09d", file.Btime.Sec, file.Btime.Nsec))
		}
	case unix.BTRFS_SUPER_MAGIC: // log replay may not preserve the birth time
		if file.Mask&unix.STATX_SUBVOL != 0 {
			words = append(words, fmt.Sprint("subvolume=", file.Subvol))
		}
	case zfsMagic:
		if id := system.Fsid.Val; id != [2]int32{} {
			words = append(words, fmt.Sprintf("dataset=%08x%08x", uint32(id[1]), uint32(id[0])))
		}
	case unix.OVERLAYFS_SUPER_MAGIC, unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC:
		words = nil // the inode number or the birth time alone may change, depending on what is below
	default:
		return nil
	}
	if file.Mask&unix.STATX_BTIME != 0 && file.Btime.Sec != 0 {
		words = append(words, fmt.Sprintf("file=%d,%d.%09d", file.Ino, file.Btime.Sec, file.Btime.Nsec))
	}
	return words
}

// volumeIDs are the sysfs attributes that belong to a volume. Hypervisors derive other serial numbers and WWIDs from the
// slot. Each form is a kind of its own, because another kernel may prefer another form.
var volumeIDs = []struct{ kind, attribute, pattern string }{
	{"lvm", "dm/uuid", `^LVM-`},
	{"md", "md/uuid", `.`},
	{"naa", "device/wwid", `^naa\.6`},
	{"naa64", "device/wwid", `^naa\.5`},
	{"eui", "wwid", `^eui\.\w{16}$`},
	{"nguid", "wwid", `^eui\.\w{32}$`},
	{"uuid", "wwid", `^uuid\.`},
	{"ebs", "device/serial", `^vol[0-9a-f]{8}`},
	{"virtio", "serial", `^[0-9a-f]{8}-[0-9a-f]{4}-`},
}

// leavesMax keeps a Medium within one sector, so that a write of it is not torn.
const leavesMax = 24

// blockDevice is the sysfs directory of a whole device.
type blockDevice string

func wholeDevice(dir string) blockDevice {
	if blockDevice(dir).read("partition") != "" {
		dir += "/.."
	}
	return blockDevice(dir)
}

func (d blockDevice) read(attribute string) string {
	text, _ := os.ReadFile(string(d) + "/" + attribute) // each driver has only some
	return strings.TrimSpace(string(text))
}

// below looks only through the device mapper and md. DRBD, for example, has the same data on other devices after a failover.
func (d blockDevice) below() (devices []blockDevice) {
	if d.read("dm/uuid") == "" && d.read("md/level") == "" {
		return nil
	}
	entries, _ := os.ReadDir(string(d) + "/slaves")
	for _, entry := range entries {
		devices = append(devices, wholeDevice(string(d)+"/slaves/"+entry.Name()))
	}
	return devices
}

func (d blockDevice) leaves() (leaves []blockDevice) {
	for _, lower := range d.below() {
		if deeper := lower.leaves(); len(deeper) > 0 {
			leaves = append(leaves, deeper...)
		} else {
			leaves = append(leaves, lower)
		}
	}
	return leaves
}

// hasTransientID recognizes tgt, LIO, nvmet and QEMU's NVMe, which by default may give a volume another id at each attachment.
func (d blockDevice) hasTransientID() bool {
	wwid, model := d.read("device/wwid"), d.read("device/model")
	return strings.HasPrefix(wwid, "naa.6000000") || strings.HasPrefix(wwid, "naa.6001405") || model == "Linux" || strings.HasPrefix(model, "QEMU NVMe")
}

func (d blockDevice) ownWords() (words []string) {
	if d.hasTransientID() {
		return nil
	}
	image, _ := fileWords(d.read("loop/backing_file"))
	for _, word := range image {
		words = append(words, "image."+word)
	}
	for _, id := range volumeIDs {
		if value := d.read(id.attribute); value != "" && regexp.MustCompile(id.pattern).MatchString(value) {
			words = append(words, fmt.Sprintf("%s=%.8x", id.kind, sha256.Sum256([]byte(value))))
		}
	}
	return words
}

// leafWords lists the devices at the bottom of a stack. It is empty if one has no id, because that one may have stayed.
func (d blockDevice) leafWords() []string {
	var kinds, ids []string
	for _, leaf := range d.leaves() {
		words := leaf.ownWords()
		if len(words) == 0 {
			return nil
		}
		kind, values, _ := strings.Cut(words[len(words)-1], "=")
		kinds = append(kinds, kind)
		for value := range strings.SplitSeq(values, ",") {
			ids = append(ids, fmt.Sprintf("%.4x", sha256.Sum256([]byte(value))))
		}
	}
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(kinds)
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return []string{"leaves." + strings.Join(slices.Compact(kinds), "+") + "=" + strings.Join(ids[:min(len(ids), leavesMax)], ",")}
}

// deviceWords identifies the block device with that sysfs directory.
func deviceWords(dir string) []string {
	d := wholeDevice(dir)
	if below := d.below(); len(below) == 1 && strings.HasPrefix(d.read("dm/uuid"), "CRYPT-") { // that id contains the mapping's name
		return deviceWords(string(below[0]))
	}
	return append(d.ownWords(), d.leafWords()...)
}

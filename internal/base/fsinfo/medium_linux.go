package fsinfo

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"
)

// ZFSMagic is the type that statfs reports for ZFS.
const ZFSMagic = 0x2fc12fc1

// MediumOf is empty if the file cannot be examined, or if its file system may renumber inodes.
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
	words = []string{fmt.Sprint("inode=", file.Ino)}
	switch uint32(system.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		if file.Mask&unix.STATX_BTIME != 0 {
			words = append(words, fmt.Sprintf("born=%d.%09d", file.Btime.Sec, file.Btime.Nsec))
		}
	case unix.BTRFS_SUPER_MAGIC: // log replay may not preserve the birth time
		if file.Mask&unix.STATX_SUBVOL != 0 {
			words = append(words, fmt.Sprint("subvolume=", file.Subvol))
		}
	case ZFSMagic:
		if id := system.Fsid.Val; id != [2]int32{} {
			words = append(words, fmt.Sprintf("dataset=%08x%08x", uint32(id[1]), uint32(id[0])))
		}
	default:
		return nil, ""
	}
	return words, fmt.Sprintf("%d:%d", file.Dev_major, file.Dev_minor)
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

// deviceWords identifies the block device with that sysfs directory.
func deviceWords(dir string) (words []string) {
	read := func(attribute string) string {
		text, _ := os.ReadFile(dir + "/" + attribute) // each driver has only some
		return strings.TrimSpace(string(text))
	}
	if read("partition") != "" {
		dir += "/.."
	}
	if below, _ := os.ReadDir(dir + "/slaves"); len(below) == 1 && strings.HasPrefix(read("dm/uuid"), "CRYPT-") { // that id contains the mapping's name
		return deviceWords(dir + "/slaves/" + below[0].Name())
	}
	image, _ := fileWords(read("loop/backing_file"))
	for _, word := range image {
		words = append(words, "image."+word)
	}
	for _, id := range volumeIDs {
		if value := read(id.attribute); value != "" && regexp.MustCompile(id.pattern).MatchString(value) {
			words = append(words, fmt.Sprintf("%s=%.8x", id.kind, sha256.Sum256([]byte(value))))
		}
	}
	return words
}

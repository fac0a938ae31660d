package server

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/fsinfo"
)

// fileIdentity returns a text that changes when the file is written or restored, when its file system is mounted
// again and when the host reboots. It is empty if the system cannot tell.
func fileIdentity(path string) string {
	var file unix.Statx_t
	var system unix.Statfs_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || unix.Statfs(path, &system) != nil || system.Type == fsinfo.ZFSMagic || // it rolls back without changing any file's identity
		unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID_UNIQUE, &file) != nil ||
		file.Mask&unix.STATX_MNT_ID_UNIQUE == 0 { // before Linux 6.8, the ids of mounts are reused
		return ""
	}
	return identityText(string(boot), &file)
}

func identityText(boot string, file *unix.Statx_t) string {
	return fmt.Sprintf("%s %d %d:%d %d %d %d.%09d\n", strings.TrimSpace(boot), file.Mnt_id, file.Dev_major, file.Dev_minor, file.Ino, file.Size, file.Ctime.Sec, file.Ctime.Nsec)
}

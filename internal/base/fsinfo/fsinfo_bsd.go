//go:build darwin || freebsd

package fsinfo

import (
	"os"

	"golang.org/x/sys/unix"
)

// FromStatfs interprets the result of statfs. Bsize is the fragment size on these systems.
func FromStatfs(s *unix.Statfs_t) Info {
	return Info{
		TotalBytes: int64(s.Blocks) * int64(s.Bsize),
		FreeBytes:  max(int64(s.Bavail), 0) * int64(s.Bsize),
		Volatile:   unix.ByteSliceToString(s.Fstypename[:]) == "tmpfs",
	}
}

func withQuota(info Info, _ int) Info { return info }

// DirectAlignment is 0, because Ringlog uses no direct I/O on these systems.
func DirectAlignment(*os.File) int { return 0 }

package lab

import (
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// allocatedBytes returns the space of each file under dir, or nil if the file system has no creation times.
func allocatedBytes(dir string) (files map[fileID]int64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // files come and go
		var stat unix.Statx_t
		if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BLOCKS|unix.STATX_BTIME, &stat) != nil || stat.Mask&unix.STATX_BTIME == 0 {
			return nil
		}
		if files == nil {
			files = map[fileID]int64{}
		}
		files[fileID{stat.Ino, stat.Btime.Sec*1e9 + int64(stat.Btime.Nsec)}] = int64(stat.Blocks) * 512
		return nil
	})
	return files
}

package scale

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"ringlog/internal/base/fsinfo"
	"ringlog/internal/base/pacing"
)

const spaceInterval = 250 * time.Millisecond

func checkFreeSpace(dir string, limit int64) error {
	info, err := fsinfo.Of(dir)
	if err == nil && info.TotalBytes > 0 && info.FreeBytes < limit {
		return fmt.Errorf("the sweep may store %d MiB, and %s has %d MiB free: lower --disk-bytes or choose another --data-dir",
			limit>>20, filepath.Dir(dir), info.FreeBytes>>20)
	}
	return err
}

// watchSpace returns when ctx ends or the files under dir exceed the limit.
func watchSpace(ctx context.Context, dir string, limit int64) error {
	for usedBytes(dir) <= limit {
		if err := pacing.Sleep(ctx, spaceInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf("the brokers stored more than %d MiB: raise --disk-bytes", limit>>20)
}

func usedBytes(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // files come and go
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) == nil {
			sum += stat.Blocks * 512
		}
		return nil
	})
	return sum
}

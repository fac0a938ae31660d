package niclab

import (
	"context"
	"fmt"
	"time"

	"ringlog/internal/base/fsinfo"
	"ringlog/internal/base/pacing"
)

// reserveBytes is more than a fast disk writes in spaceInterval.
const (
	reserveBytes  = 1 << 30
	spaceInterval = 50 * time.Millisecond
)

// watchSpace returns when ctx ends or dir has less than reserve bytes free. A load without retention would fill the disk.
func watchSpace(ctx context.Context, dir string, reserve int64) error {
	for {
		if info, err := fsinfo.Of(dir); err == nil && info.TotalBytes > 0 && info.FreeBytes < reserve {
			return fmt.Errorf("%s has only %d MiB free: lower --duration, use --set retention_bytes=N, or choose another --data-dir", dir, info.FreeBytes>>20)
		}
		if err := pacing.Sleep(ctx, spaceInterval); err != nil {
			return err
		}
	}
}

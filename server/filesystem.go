package server

import (
	"errors"
	"fmt"

	"ringlog/internal/base/fsinfo"
)

// diskSpace returns the size of the file system that holds path, and how much of it this process
// may still use.
func diskSpace(path string) (total, usable int64, err error) {
	info, err := fsinfo.Of(path)
	if err == nil && info.TotalBytes == 0 {
		err = errors.ErrUnsupported
	}
	if err != nil {
		return 0, 0, fmt.Errorf("server: free space of %s: %w", path, err)
	}
	return info.TotalBytes, info.FreeBytes, nil
}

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

// checkFileSystem describes the file system of the logs and logs what affects durability.
func (s *Server) checkFileSystem(path string) fsinfo.Info {
	info, _ := fsinfo.Of(path) // the zero Info assumes nothing
	if info.Volatile {
		s.config.Logger.Warn("data directory is on tmpfs or ramfs: all records are lost at reboot", "directory", path)
	}
	if !info.SyncfsDurable {
		s.config.Logger.Info("file system has no reliable syncfs: syncing each file", "directory", path)
	}
	return info
}

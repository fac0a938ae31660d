//go:build unix && !linux

package system

import (
	"os"
	"syscall"
)

func mapFile(*os.Root, string, int64) ([]byte, error) { return nil, syscall.EOPNOTSUPP }

func prefault([]byte) error { return syscall.EOPNOTSUPP }

package resources

import (
	"slices"

	"ringlog/internal/base/fsinfo"
)

// Storage is a process's own part of the work of its devices.
type Storage struct {
	// Volatile is set if any of its directories is on tmpfs or ramfs.
	Volatile bool `json:"volatile,omitempty"`
	// Counted is set if the kernel counts the bytes. They include those of child processes that have ended.
	Counted    bool    `json:"counted,omitempty"`
	ReadBytes  float64 `json:"read_bytes"`
	WriteBytes float64 `json:"write_bytes"`
}

func (fs root) storage(directories []string) Storage {
	volatile := slices.ContainsFunc(directories, func(directory string) bool {
		info, err := fsinfo.Of(directory)
		return err == nil && info.Volatile
	})
	io := fs.text("/proc/self/io")
	return Storage{volatile, io != "", field(after(io, "read_bytes:"), 0), field(after(io, "write_bytes:"), 0)}
}

func (s Storage) since(before Storage) Storage {
	return Storage{s.Volatile, s.Counted && before.Counted, s.ReadBytes - before.ReadBytes, s.WriteBytes - before.WriteBytes}
}

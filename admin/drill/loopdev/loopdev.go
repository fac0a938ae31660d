// Package loopdev makes temporary volumes on Linux loop devices and limits their speed.
//
// A volume's image is anonymous memory and its device detaches on the last close, so the kernel
// removes both with the process if it has a private mount namespace. The limits are in a cgroup
// of the volume's own. They bind only the processes that join it, never a later user of the device.
//
// This package is implementation, and can change in any release.
package loopdev

// Spec describes a volume. Each limit applies to writes and, separately, to reads. 0 is unlimited.
type Spec struct {
	FileSystem          string `json:"file_system"`
	Bytes               int64  `json:"bytes"`
	BytesPerSecond      int64  `json:"bytes_per_s,omitempty"`
	OperationsPerSecond int64  `json:"operations_per_s,omitempty"`
}

// Limited reports whether there is a limit.
func (s Spec) Limited() bool { return s.BytesPerSecond != 0 || s.OperationsPerSecond != 0 }

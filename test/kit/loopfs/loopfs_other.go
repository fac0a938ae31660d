//go:build !linux

package loopfs

import (
	"testing"

	"ringlog/test/kit/volume"
)

// FileSystem exists only on Linux.
type FileSystem struct{ Path string }

// Isolate does nothing: New skips.
func Isolate() {}

// New skips the test.
func New(t testing.TB, kind Kind, bytes int64) *FileSystem {
	t.Helper()
	t.Skipf("loopfs: this is no Linux; %s", remedy)
	return nil
}

// ReadOnly is never reached.
func (f *FileSystem) ReadOnly() {}

// Fail is never reached.
func (f *FileSystem) Fail() {}

// Recover is never reached.
func (f *FileSystem) Recover() {}

// Detach is never reached.
func (f *FileSystem) Detach() {}

// Remount is never reached.
func (f *FileSystem) Remount() {}

// FreeBytes is never reached.
func (f *FileSystem) FreeBytes() int64 { return 0 }

// Throttle is never reached.
func (f *FileSystem) Throttle(process int, bytesPerSecond int64) {}

func (d *Disk) attach(bytes int64, power volume.Power) {
	d.t.Helper()
	d.t.Skipf("loopfs: this is no Linux; %s", remedy)
}

func (d *Disk) powerOn() (damage volume.Damage, kernelLog string, err error) { return damage, "", nil }

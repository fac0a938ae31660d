//go:build !linux

package loopdev

import "errors"

var errNeedsLinux = errors.New("loop devices and cgroups need Linux")

// Volume exists only on Linux.
type Volume struct{ Path string }

// Mount fails.
func Mount(string, Spec) (*Volume, error) { return nil, errNeedsLinux }

// LimitDevice fails.
func (*Volume) LimitDevice(Spec, int64) error { return errNeedsLinux }

// UnlimitDevice fails.
func (*Volume) UnlimitDevice() error { return errNeedsLinux }

// Close fails.
func (*Volume) Close() error { return errNeedsLinux }

// LimitNewMemory fails.
func LimitNewMemory(int, int64) (func() error, error) { return nil, errNeedsLinux }

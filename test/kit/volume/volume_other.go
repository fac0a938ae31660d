//go:build !linux

package volume

import "errors"

var errNeedsLinux = errors.New("emulated volumes need Linux")

// Volume exists only on Linux.
type Volume struct{ Path string }

// ServeIfChild does nothing.
func ServeIfChild() {}

// Mount fails.
func Mount(string, string, int64) (*Volume, error) { return nil, errNeedsLinux }

// SetSpeed fails.
func (*Volume) SetSpeed(Speed) error { return errNeedsLinux }

// DropCache fails.
func (*Volume) DropCache() error { return errNeedsLinux }

// Close fails.
func (*Volume) Close() error { return errNeedsLinux }

// Device exists only on Linux.
type Device struct{}

// SetSpeed fails.
func (*Device) SetSpeed(Speed) error { return errNeedsLinux }

// IgnoreFlushes fails.
func (*Device) IgnoreFlushes() error { return errNeedsLinux }

// Stall fails.
func (*Device) Stall() (bool, error) { return false, errNeedsLinux }

// Cut fails.
func (*Device) Cut(func()) error { return errNeedsLinux }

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

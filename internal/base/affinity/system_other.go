//go:build !linux

package affinity

import "errors"

var errUnsupported = errors.New("CPU affinity is supported only on Linux")

// Current fails on this platform.
func Current() (*Topology, error) { return nil, errUnsupported }

// Go runs f on a new goroutine.
func Go(f func()) { go f() }

// Pin fails on this platform.
func Pin(string, Set) error { return errUnsupported }

// Bind fails on this platform.
func Bind([]byte, Set) error { return errUnsupported }

// Probe fails on this platform.
func Probe(_, _ Set) error { return errUnsupported }

//go:build !linux

package niclab

import (
	"context"
	"errors"
)

var errNeedsLinux = errors.New("the lab needs Linux for its network namespaces: run it in a virtual machine, or estimate with ringlog plan --nic 1Gbps,10Gbps")

// Isolate fails on this system.
func (Options) Isolate() error { return errNeedsLinux }

// Run fails on this system.
func Run(context.Context, Options) (Report, error) { return Report{}, errNeedsLinux }

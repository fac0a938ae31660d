//go:build !linux

package console

import "runtime"

func yieldCore() { runtime.Gosched() }

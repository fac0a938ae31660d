//go:build !linux

package readcache

import (
	"errors"
	"time"
)

// Other systems have no cache, so nothing but newMapping is called.

type mapping struct{ bytes []byte }

func newMapping(int64) (mapping, error) { return mapping{}, errors.ErrUnsupported }

func (mapping) close() {}

func populate([]byte) {}

func markFree([]byte) error { return errors.ErrUnsupported }

func deactivate([]byte) {}

func activate([]byte) {}

func discard([]byte) {}

type idleMeter struct{}

func newIdleMeter(int) idleMeter { return idleMeter{} }

func (*idleMeter) sinceLast(time.Duration) time.Duration { return 0 }

//go:build !linux

package zerocopy

import (
	"errors"
	"net"
)

var errPlatform = errors.New("vmsplice is available only on Linux")

type kernel struct{}

func openKernel() (*kernel, error)             { return nil, errPlatform }
func (*kernel) queued(endpoints) (int64, bool) { return 0, false }
func (*kernel) close()                         {}

// Sender is never created on this platform, because New fails.
type Sender struct{ socket endpoints }

// NewSender returns the Sender of a TCP connection.
func (*Splicer) NewSender(local, remote net.Addr) *Sender {
	return &Sender{endpoints{endpointOf(local), endpointOf(remote)}}
}

// Write fails.
func (*Sender) Write(uintptr, [][]byte, int) (sent, spliced int, err error) { return 0, 0, errPlatform }

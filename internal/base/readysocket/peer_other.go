//go:build !linux

package readysocket

import (
	"errors"
	"net"
)

func peerProcess(*net.UnixConn) (int, error) { return 0, errors.ErrUnsupported }

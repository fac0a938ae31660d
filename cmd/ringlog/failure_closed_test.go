package main

import (
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
)

func TestClosedConnectionDoesNotAdviseStartingABroker(t *testing.T) {
	for _, cause := range []error{io.EOF, &net.OpError{Op: "read", Err: syscall.ECONNRESET}, &net.OpError{Op: "write", Err: syscall.EPIPE}} {
		f := new(application).explain(fmt.Errorf("describing groups: %w", cause)).(*failure)
		if f.code != exitUnreachable || f.hint != closedMidwayHint {
			t.Errorf("%v: exit code %d, hint %q", cause, f.code, f.hint)
		}
	}
}

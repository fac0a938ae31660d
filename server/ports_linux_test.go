package server

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestChosenPortsAreReservedForTheirListeners(t *testing.T) {
	kafka, native := &listenerConfig{listen: address{host: "127.0.0.1"}}, &listenerConfig{listen: address{host: "127.0.0.1"}}
	t.Cleanup((&resolved{listeners: []*listenerConfig{kafka}, native: native}).reservePorts())
	for _, e := range []*listenerConfig{kafka, native} {
		outgoing := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(e.listen.port)}}
		if _, err := outgoing.Dial("tcp", e.listen.String()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("using %s for an outgoing connection: %v", e.listen, err)
		}
		if _, err := net.Dial("tcp", e.listen.String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("connecting before the listener starts: %v", err)
		}
		listener, err := net.Listen("tcp", e.listen.String())
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
	}
}

package tlsclose

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

func TestClosingDoesNotWaitForAFullSocket(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	_ = socket.SetDeadline(time.Now().Add(10 * time.Second))
	var n Notifier
	n.StopWaiting()
	for block := make([]byte, 64<<10); err == nil; {
		_, err = n.Write(socket, block)
	}
	if !errors.Is(err, syscall.EAGAIN) && err != io.ErrShortWrite {
		t.Errorf("got %v, want a full socket", err)
	}
	if _, err := n.Write(io.Discard, []byte{0}); err == nil {
		t.Error("a write followed a partial record")
	}
}

package stream

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

func TestOnlyAPeerWithoutProgressIsTooSlow(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer l.Close()
	peer, err := net.Dial("tcp", l.Addr().String())
	check(err)
	defer peer.Close()
	socket, err := l.Accept()
	check(err)
	defer socket.Close()

	options := Options{WriteTimeout: 30 * time.Second, IdleTimeout: time.Hour, WriteTimeoutByProgress: true}
	c := &connection{listener: &Listener{options: options, grace: time.Hour}}
	c.raw, err = socket.(*net.TCPConn).SyscallConn()
	check(err)
	c.progress.spoke.Store(true)
	c.progress.writes.Store(1) // one batch throughout
	now := time.Unix(1000, 0)
	for range 10 {
		_, err = socket.Write([]byte{0})
		check(err)
		_, err = io.CopyN(peer, peer, 1) // the echo acknowledges the byte
		check(err)
		_, err = io.CopyN(io.Discard, socket, 1)
		check(err)
		now = now.Add(20 * time.Second)
		check(c.overdue(now))
	}
	if err := c.overdue(now.Add(time.Minute)); !errors.Is(err, ErrSlowReader) {
		t.Errorf("after a minute without progress: %v, want ErrSlowReader", err)
	}
}

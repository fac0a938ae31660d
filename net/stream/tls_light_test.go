package stream

import (
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"ringlog/frontend"
	"ringlog/internal/security/devcert"
	"ringlog/internal/security/tlsconn"
)

func detachedTLS(t *testing.T, write func([]byte) (int, error)) *connection {
	certificate, err := devcert.Issue(filepath.Join(t.TempDir(), "pem"), "test", time.Now().Add(time.Hour), nil)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{*certificate}, InsecureSkipVerify: true, SessionTicketsDisabled: true}
	near, far := net.Pipe()
	defer near.Close()
	c, done := &connection{tls: &tlsConn{Conn: tlsconn.Server(near, config)}}, make(chan error)
	go func() { done <- tls.Client(far, config).Handshake() }()
	if err := errors.Join(c.tls.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	c.tls.Detach(write)
	return c
}

func TestLoopEncryptsABurstButNoBulk(t *testing.T) {
	c, data := detachedTLS(t, func(p []byte) (int, error) { return len(p), nil }), make([]byte, 3<<20)
	takes := func(bytes int) bool {
		n, err := c.tls.writeOnLoop([][]byte{data[:bytes]})
		return n == bytes && err == nil
	}
	if !takes(len(data)) {
		t.Fatal("the first burst was cut short")
	}
	for range 30 {
		takes(10_000)
	}
	if second, third := takes(len(data)), takes(len(data)); !second || third {
		t.Errorf("a burst after small replies was written: %v; one right after it: %v", second, third)
	}
}

func TestPushDoesNotOvertakeEncryptedReply(t *testing.T) {
	c := detachedTLS(t, func([]byte) (int, error) { return -1, syscall.EAGAIN })
	if n, err := c.tls.TryWrite([][]byte{[]byte("reply")}, 5); n != 0 || err != nil {
		t.Fatalf("a full socket took %d bytes: %v", n, err)
	}
	c.writer.connection = c
	c.turns.init()
	c.heavy.Store(true)
	c.Push(frontend.Reply{Parts: [][]byte{[]byte("push")}})
	if c.writer.gather() > 0 {
		t.Error("the push would be written in place of the reply's retry")
	}
}

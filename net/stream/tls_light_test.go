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

func TestPushDoesNotOvertakeEncryptedReply(t *testing.T) {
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
	c.tls.Detach(func([]byte) (int, error) { return -1, syscall.EAGAIN })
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

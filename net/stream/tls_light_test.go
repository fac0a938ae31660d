package stream

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/internal/auth/devcert"
	"ringlog/internal/auth/tlsconn"
)

func detachedTLS(t *testing.T, write func([]byte) (int, error)) *connection {
	c, _ := detachedTLSPair(t, write)
	return c
}

func detachedTLSPair(t *testing.T, write func([]byte) (int, error)) (*connection, *tlsconn.Conn) {
	certificate, err := devcert.Issue(filepath.Join(t.TempDir(), "pem"), "test", time.Now().Add(time.Hour), nil)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{*certificate}, InsecureSkipVerify: true, SessionTicketsDisabled: true}
	near, far := net.Pipe()
	defer near.Close()
	c, done := &connection{tls: &tlsConn{Conn: tlsconn.Server(near, config)}}, make(chan error)
	client := tlsconn.Client(far, config, "localhost:1")
	go func() { done <- client.Handshake() }()
	if err := errors.Join(c.tls.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	c.tls.Detach(write)
	return c, client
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

// queuedInput is a socket that has received data.
type queuedInput struct {
	Descriptor
	data bytes.Buffer
}

func (*queuedInput) Buffered() int                { return 0 }
func (q *queuedInput) Read(p []byte) (int, error) { return q.data.Read(p) }

// receiveRecords has a loop read from a new connection whose pool is exhausted.
func receiveRecords(t *testing.T, scratch *Scratch, pool *buffer.Pool, data []byte) *reader {
	c, client := detachedTLSPair(t, nil)
	input := new(queuedInput)
	client.Detach(input.data.Write)
	if _, err := client.Write(data); err != nil {
		t.Fatal(err)
	}
	c.listener = &Listener{options: Options{Pool: pool}}
	c.light = Light{connection: c, descriptor: input, scratch: scratch}
	c.reader.init(c)
	if err, heavy := c.light.decryptAndReceive(); err != nil || !heavy {
		t.Fatalf("heavy is %v: %v", heavy, err)
	}
	return &c.reader
}

func TestLoopReadsLittleWhileThePoolIsShort(t *testing.T) {
	pool, scratch, data := buffer.NewPool(t.Name(), 1<<20), new(Scratch), make([]byte, ciphertextBytes)
	var all []*buffer.Buffer
	for b := pool.TryGet(4 << 10); b != nil; b = pool.TryGet(4 << 10) {
		all = append(all, b)
	}
	first := receiveRecords(t, scratch, pool, data)
	for range 2 {
		if kept := len(receiveRecords(t, scratch, pool, data).early); kept > readAheadBytesMin {
			t.Errorf("a waiting connection keeps %d bytes", kept)
		}
	}
	for _, b := range all {
		b.Release()
	}
	if limit := scratch.decrypted.readLimit(first); limit != ciphertextBytes {
		t.Errorf("reads take %d bytes after the shortage", limit)
	}
}

package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/server/servertest"
)

func TestSlowLinkTimesOutOnlyInSilence(t *testing.T) {
	const timeout, sent = 10 * time.Second, 20
	for name, test := range map[string]struct {
		wanted   int
		cancelAt time.Duration
		read     int
		err      error
	}{
		"slow response":   {wanted: sent, read: sent},
		"silent broker":   {wanted: sent + 1, read: sent, err: os.ErrDeadlineExceeded},
		"canceled midway": {wanted: sent, cancelAt: 13 * time.Second, read: 3, err: os.ErrDeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			done := make(chan struct{})
			go func() {
				defer close(done)
				for range sent {
					<-time.After(4 * time.Second)
					_, _ = far.Write([]byte{0}) // fails once the test has ended
				}
			}()
			conn := &slowLinkConn{Conn: near}
			_ = conn.SetReadDeadline(time.Now().Add(timeout))
			if test.cancelAt > 0 {
				time.AfterFunc(test.cancelAt, func() { _ = conn.SetReadDeadline(time.Now()) })
			}
			if n, err := io.ReadFull(conn, make([]byte, test.wanted)); n != test.read || !errors.Is(err, test.err) {
				t.Errorf("%s: read %d bytes with %v, want %d with %v", name, n, err, test.read, test.err)
			}
			near.Close()
			<-done
		})
	}
}

func TestSlowLinkAppliesToCommands(t *testing.T) {
	t.Parallel()
	address := servertest.Start(t, servertest.Options{}).KafkaAddrs()[0]
	client, err := (&application{brokers: address, timeout: patience}).connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := client.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, ok := conn.(*slowLinkConn); !ok {
		t.Errorf("commands connect with a %T", conn)
	}
}

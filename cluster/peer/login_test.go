package peer

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/ratelog"
)

func TestBothSidesProveTheKey(t *testing.T) {
	for key, want := range map[string]error{"right": nil, "wrong": ErrLogin} {
		dialer, acceptor := net.Pipe()
		accepted := make(chan error)
		go func() { accepted <- acceptLogin(acceptor, []byte("right")) }()
		if dialed, accepted := logIn(dialer, []byte(key)), <-accepted; !errors.Is(dialed, want) || !errors.Is(accepted, want) {
			t.Errorf("%s key: the dialer got %v and the acceptor %v", key, dialed, accepted)
		}
	}
}

func TestProofsCannotBeReused(t *testing.T) {
	a, b, seen := newNonce(), newNonce(), map[string]bool{}
	for _, nonces := range [][2]loginFrame{{a, b}, {b, a}, {a, newNonce()}, {newNonce(), b}} {
		ofDialer, ofAcceptor := proofs([]byte("key"), nonces[0], nonces[1])
		seen[string(ofDialer)], seen[string(ofAcceptor)] = true, true
	}
	if len(seen) != 8 {
		t.Errorf("%d of 8 proofs differ", len(seen))
	}
}

func TestLoginFailsThroughAProxyThatTerminatesTLS(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node")
	ca, caErr := devcert.Issue(path, "ca", time.Now().Add(time.Hour), nil)
	_, issueErr := devcert.Issue(path, "node", time.Now().Add(time.Hour), ca)
	certificate, err := tls.LoadX509KeyPair(path, path)
	if err := errors.Join(caErr, issueErr, err); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		config := &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true, MaxVersion: version}
		port, portErr := net.Listen("tcp", "127.0.0.1:0")
		proxy, err := tls.Listen("tcp", "127.0.0.1:0", config)
		if err := errors.Join(portErr, err); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = proxy.Close() })
		node := New(Options{Self: func() Identity { return Identity{NodeID: 1} }, TLS: config, Access: Access{Key: []byte("key")},
			Observed: func(Identity) {}, Logger: ratelog.New(slog.New(slog.DiscardHandler), ratelog.Interval)})
		running.Go(func() { node.Serve(t.Context(), port) })
		running.Go(func() {
			front, frontErr := proxy.Accept()
			back, err := tls.Dial("tcp", port.Addr().String(), config)
			if frontErr == nil && err == nil {
				running.Go(func() { _, _ = io.Copy(back, front); _ = back.Close() })
				_, _ = io.Copy(front, back)
				_ = front.Close()
			}
		})
		if found, err := node.Observe(t.Context(), port.Addr().String(), ""); found.NodeID != 1 {
			t.Errorf("%s, directly: %v", tls.VersionName(version), err)
		}
		if _, err := node.Observe(t.Context(), proxy.Addr().String(), ""); !errors.Is(err, ErrLogin) {
			t.Errorf("%s, through the proxy: %v", tls.VersionName(version), err)
		}
	}
}

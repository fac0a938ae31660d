// Package readysocket lets a container's health check ask the broker in that container whether it is ready, whatever
// the broker's ports, TLS and logins are. It uses one of Linux's abstract sockets, which needs no writable directory.
// The name includes the mount namespace, because several containers can share a network.
//
// Every user in that network can connect, so the socket carries only what the unauthenticated probes report.
package readysocket

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"time"
)

// RootVariable is set by the container image, to its root directory. The broker listens only if it is set.
const RootVariable = "RINGLOG_IMAGE_ROOT"

const (
	statusBytesMax = 64 << 10
	writeTimeout   = time.Second
	requestTimeout = 5 * time.Second
	acceptBackoff  = 50 * time.Millisecond
)

// Status is what the broker writes to each connection. Like /readyz, it has no secrets.
type Status struct {
	Ready    bool   `json:"ready"`
	Sentence string `json:"sentence"`
	// Healthy, DamagedRanges and Problems are those of /healthz.
	Healthy       bool            `json:"healthy"`
	DamagedRanges int64           `json:"damaged_ranges"`
	Problems      json.RawMessage `json:"problems,omitempty"`
}

func address(root string) string {
	namespace, _ := os.Readlink(root + "/proc/self/ns/mnt") // without /proc, the root alone is the name
	return fmt.Sprintf("@ringlog-ready-%s-%x", namespace, crc32.ChecksumIEEE([]byte(root)))
}

// Listen reports status until stop is called. root is the root directory of the image.
func Listen(root string, status func() Status) (stop func(), err error) {
	return accept(address(root), func(conn *net.UnixConn) {
		defer conn.Close()
		respond(conn, status())
	})
}

// accept passes one connection after another to serve, until stop is called.
func accept(name string, serve func(*net.UnixConn)) (stop func(), err error) {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: name})
	if err != nil {
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := listener.AcceptUnix()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				time.Sleep(acceptBackoff)
				continue
			}
			serve(conn)
		}
	}()
	return func() { _ = listener.Close(); <-done }, nil
}

func respond(conn net.Conn, response any) {
	_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	_ = json.NewEncoder(conn).Encode(response) // the caller reports a missing response
}

// Ask returns the status of the broker that listens with the same root.
func Ask(ctx context.Context, root string) (status Status, err error) {
	err = exchange(ctx, address(root), nil, &status)
	return status, err
}

// exchange sends request, unless it is nil, and reads the response.
func exchange(ctx context.Context, name string, request, response any) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", name)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if request != nil {
		if err := json.NewEncoder(conn).Encode(request); err != nil {
			return err
		}
	}
	return json.NewDecoder(io.LimitReader(conn, statusBytesMax)).Decode(response)
}

// Process returns the id of the process that listens with the same root. That process need not respond.
func Process(ctx context.Context, root string) (pid int, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", address(root))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if pid, err = peerProcess(conn.(*net.UnixConn)); err == nil && pid == 0 {
		err = errors.New("the socket belongs to a process outside this container")
	}
	return pid, err
}

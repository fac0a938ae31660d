package extensiontest

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/internal/auth/devcert"
)

// startWithJob starts a broker with one job in the topic t, and connects to lines(handle).
func startWithJob(t *testing.T, settings string, secure bool, handle lineHandler) (*fixture, net.Conn) {
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	if secure {
		dir, expiry := t.TempDir(), time.Now().AddDate(0, 0, 1)
		ca := must(devcert.Issue(filepath.Join(dir, "ca"), "ca", expiry, nil))
		must(devcert.Issue(filepath.Join(dir, "broker"), "broker", expiry, ca))
		config.RootCAs.AddCert(ca.Leaf)
		settings += "|listeners=SSL://127.0.0.1:0|ssl.keystore.location=" + filepath.Join(dir, "broker")
	}
	f := start(t, settings, lines(handle))
	must(f.log.Append(f.ctx, "t", 0, extension.Record{}))
	conn := f.dial("HELD")
	check(conn.(*net.TCPConn).SetReadBuffer(64 << 10))
	if secure {
		conn = tls.Client(conn, config)
	}
	return f, conn
}

func acceptJob(ctx context.Context, c *extension.Client, job extension.Job) error {
	results, err := c.Acknowledge(ctx, "g", "t", extension.Acknowledgement{Receipt: job.Receipt, Outcome: extension.Accept})
	return errors.Join(append(results, err)...)
}

// overReceiveBuffer fits into the broker's send buffer on loopback, but not into the client's receive buffer.
var overReceiveBuffer = strings.Repeat("x", 400_000)

func TestJobInTheSendBufferIsNotAccepted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"send", "flush", "tls"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outcomes := make(chan [3]error, 1)
			f, conn := startWithJob(t, "ringlog.connections.stall.timeout.ms=1000", name == "tls", func(ctx context.Context, c *extension.Client, _ string, out *bufio.Writer) {
				job := fetchJob(ctx, c)
				if name == "flush" {
					must(out.WriteString(overReceiveBuffer))
					check(out.Flush())
				} else {
					check(c.Send([]byte(overReceiveBuffer)))
				}
				if name == "send" {
					must(out.WriteString("unflushed"))
				}
				accepted := acceptJob(ctx, c, job)
				ctx = context.WithoutCancel(ctx)
				_, trimmed := c.Trim(ctx, "t", 0, 1)
				outcomes <- [3]error{accepted, trimmed, c.Commit(ctx, "c", "t", extension.Position{Offset: 1})}
			})
			must(io.WriteString(conn, "\n"))
			select {
			case errs := <-outcomes:
				for _, err := range errs {
					if !errors.Is(err, extension.ErrUnavailable) {
						t.Fatalf("Acknowledge, Trim and Commit: %v", errs)
					}
				}
			case <-f.ctx.Done():
				t.Fatal("a client that does not read was not closed")
			}
			if deliveries := fetchJob(f.ctx, f.log).DeliveryCount; deliveries != 1 {
				t.Errorf("the next worker got delivery %d", deliveries)
			}
		})
	}
}

func TestLargeResponseDoesNotWaitForTheClient(t *testing.T) {
	t.Parallel()
	outcomes := make(chan error, 1)
	_, conn := startWithJob(t, "", false, func(ctx context.Context, c *extension.Client, _ string, out *bufio.Writer) {
		must(out.WriteString(overReceiveBuffer))
		must(out.WriteString("end"))
		outcomes <- c.Commit(ctx, "c", "t", extension.Position{Offset: 1})
	})
	must(io.WriteString(conn, "\n"))
	if err := <-outcomes; err != nil {
		t.Errorf("Commit: %v", err)
	}
}

func TestReceivedJobIsAccepted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"stays", "stays tls", "leaves", "leaves tls"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leaves := strings.HasPrefix(name, "leaves")
			outcomes := make(chan error, 1)
			_, conn := startWithJob(t, "", strings.HasSuffix(name, "tls"), func(_ context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
				c.Go(func(ctx context.Context) {
					job := fetchJob(ctx, c)
					check(c.Send([]byte(overReceiveBuffer)))
					check(c.Send([]byte("end")))
					if leaves {
						<-ctx.Done()
						ctx = context.WithoutCancel(ctx)
					}
					outcomes <- acceptJob(ctx, c, job)
				})
			})
			exchange(t, conn, "\n", overReceiveBuffer+"end")
			if leaves {
				check(conn.Close())
			}
			if err := <-outcomes; err != nil {
				t.Errorf("Acknowledge: %v", err)
			}
		})
	}
}

func TestJobThatIsSentToAClosedSocketIsNotAccepted(t *testing.T) {
	t.Parallel()
	fetched, outcomes := make(chan struct{}), make(chan error, 1)
	_, conn := startWithJob(t, "ringlog.connections.stall.timeout.ms=3600000", false, func(ctx context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
		job := fetchJob(ctx, c)
		close(fetched)
		<-c.InputEnded()
		check(c.Send([]byte("job"))) // the broker cannot yet tell a closed socket from a half-closed one
		outcomes <- acceptJob(context.WithoutCancel(ctx), c, job)
	})
	must(io.WriteString(conn, "\n"))
	<-fetched
	check(conn.Close())
	if err := <-outcomes; !errors.Is(err, extension.ErrUnavailable) {
		t.Errorf("Acknowledge: %v", err)
	}
}

func TestAppendDoesNotWaitForEarlierMessages(t *testing.T) {
	t.Parallel()
	outcomes := make(chan error, 1)
	_, conn := startWithJob(t, "", false, func(ctx context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
		check(c.Send([]byte(overReceiveBuffer)))
		_, err := c.Append(ctx, "t", 0, extension.Record{})
		outcomes <- err
	})
	must(io.WriteString(conn, "\n"))
	if err := <-outcomes; err != nil {
		t.Errorf("Append: %v", err)
	}
}

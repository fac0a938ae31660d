package loop_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/internal/auth/devcert"
	"ringlog/net/loop"
	"ringlog/net/stream"
	"ringlog/test/kit/tlstest"
)

// heldWrites sends what was written when the next read begins, in pieces of at most pieceBytes.
type heldWrites struct {
	net.Conn
	held       []byte
	pieceBytes int
}

func (c *heldWrites) Write(p []byte) (int, error) {
	c.held = append(c.held, p...)
	return len(p), nil
}

// SetWriteDeadline ignores the deadline that crypto/tls sets after close_notify.
func (*heldWrites) SetWriteDeadline(time.Time) error { return nil }

func (c *heldWrites) flush() {
	for piece := range slices.Chunk(c.held, c.pieceBytes) {
		_, _ = c.Conn.Write(piece) // the next read fails too
	}
	c.held = nil
}

func (c *heldWrites) Read(p []byte) (int, error) {
	c.flush()
	return c.Conn.Read(p)
}

// tlsScene is a TLS listener that echoes frames, except empty ones, whose turns it hands to the test.
type tlsScene struct {
	*loop.Listener
	t      *testing.T
	pool   *buffer.Pool
	wire   *heldWrites
	client *tls.Conn
	random *rand.ChaCha8
	turns  chan frontend.Turn
	closed chan error
}

func onEachTLSEngine(t *testing.T, test func(*testing.T, *tlsScene)) {
	certificate, err := devcert.Issue(filepath.Join(t.TempDir(), "pem"), "test", time.Now().Add(time.Hour), nil)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{*certificate}, InsecureSkipVerify: true, DynamicRecordSizingDisabled: true}
	onEachEngine(t, func(t *testing.T, e engine) {
		s := &tlsScene{t: t, pool: buffer.NewPool(t.Name(), 4<<20), random: rand.NewChaCha8([32]byte{}), turns: make(chan frontend.Turn, 1), closed: make(chan error, 1)}
		events := stream.Events{Closed: func(_ net.Addr, reason error) { s.closed <- reason }}
		s.Listener = e.listen(t, &frontendtest.Lines{OnLine: s.receive}, stream.Options{TLS: config, Pool: s.pool, Events: events, LoopFrameBytesMax: 512 << 10})
		s.wire = &heldWrites{Conn: dial(t, s.Listener), pieceBytes: 1 << 20}
		s.client = tls.Client(s.wire, config)
		test(t, s)
	})
}

func (s *tlsScene) receive(conn frontend.Conn, frame *buffer.Buffer, data []byte) error {
	defer frame.Release()
	if turn := conn.Turn(nil); len(data) > 4 {
		turn.Complete(frontend.Reply{Parts: [][]byte{bytes.Clone(data)}})
	} else {
		s.turns <- turn
	}
	return nil
}

func (s *tlsScene) frames(sizes ...int) (all []byte) {
	for _, size := range sizes {
		frame := frontendtest.Line(size)
		_, _ = s.random.Read(frame[4:])
		all = append(all, frame...)
	}
	return all
}

func (s *tlsScene) send(sizes ...int) []byte {
	data := s.frames(sizes...)
	frontendtest.SendLines(s.t, s.client, data)
	s.wire.flush()
	return data
}

func (s *tlsScene) expect(want []byte) {
	s.t.Helper()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(s.client, got); err != nil || !bytes.Equal(got, want) {
		s.t.Fatalf("the reply differs: read %d of %d bytes, %v", n, len(want), err)
	}
}

func (s *tlsScene) moved() bool { return s.Metrics().ConnectionsMoved.Load() > 0 }

func TestTLSStaysOnItsLoop(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		s.expect(s.send(10, 20)) // in one segment with the end of the handshake
		for _, s.wire.pieceBytes = range []int{3, 1000, 1 << 20} {
			s.expect(s.send(1, 100, 20<<10, 5000))
		}
		s.expect(s.send(100, 130<<10, 100))
		if s.moved() || s.Metrics().ConnectionsLight.Load() != 1 {
			t.Error("the connection has left its loop")
		}
		_ = s.client.CloseWrite()
		s.wire.flush()
		if reason := <-s.closed; reason != io.EOF {
			t.Errorf("close_notify closed the connection with %v", reason)
		}
	})
}

func TestTLSMovesWithinARecord(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		s.expect(s.send(10))
		s.expect(s.send(100, 600<<10, 100))
		if s.expect(s.send(10)); !s.moved() {
			t.Error("the connection is still on its loop")
		}
	})
}

func TestTLSMovesWithoutMemory(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		var all []*buffer.Buffer
		for b := s.pool.TryGet(4 << 10); b != nil; b = s.pool.TryGet(4 << 10) {
			all = append(all, b)
		}
		sent := s.send(3000, 20<<10)
		frontendtest.Await(t, "the connection moves", s.moved)
		for _, b := range all {
			b.Release()
		}
		s.expect(sent)
	})
}

// The reply that fills the socket is encrypted but not counted as sent. It must arrive once.
func TestTLSRepliesFillTheSocket(t *testing.T) {
	for _, size := range []int{4000, 100 << 10, 1 << 20} {
		onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
			var want []byte
			for !s.moved() {
				s.send(0)
				reply := s.frames(size)
				(<-s.turns).Complete(frontend.Reply{Parts: [][]byte{reply[:7], reply[7:]}})
				want = append(want, reply...)
			}
			s.expect(want)
			s.expect(s.send(10))
		})
	}
}

func TestTLSCorruptRecordClosesTheConnection(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		s.expect(s.send(10))
		frontendtest.SendLines(t, s.client, s.frames(100))
		s.wire.held[50] ^= 1
		if n, _ := s.client.Read(make([]byte, 1)); n > 0 {
			t.Error("the request got a reply")
		}
		if reason := <-s.closed; errors.Is(reason, io.EOF) {
			t.Errorf("closed with %v", reason)
		}
	})
}

func TestShutdownInterruptsHandshake(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		if err := s.client.Handshake(); err != nil { // its last message is held back
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second) // before the handshake times out
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Error(err)
		}
		if reason := <-s.closed; !errors.Is(reason, stream.ErrShutdown) {
			t.Errorf("closed with %v", reason)
		}
	})
}

func TestTLSMovesWithTooManyRecords(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		s.expect(s.send(10))
		for try := 0; !s.moved(); try++ { // TCP may split the records over several events
			if try == 20 {
				t.Fatal("the connection is still on its loop")
			}
			data := s.frames(3000)
			for record := range slices.Chunk(data, 1) {
				_, _ = s.client.Write(record)
			}
			s.expect(data)
		}
		s.expect(s.send(10))
	})
}

func TestTLSServesRequestBetweenHandshakeAndHangup(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		frontendtest.SendLines(t, s.client, s.frames(0))
		socket := s.wire.Conn.(*net.TCPConn)
		raw, err := socket.SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		// The cork puts the end of the handshake, the request and FIN into one segment.
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) })
		s.wire.flush()
		_ = socket.CloseWrite()
		if reason := <-s.closed; len(s.turns) == 0 {
			t.Fatalf("closed without serving the request: %v", reason)
		}
		(<-s.turns).Complete(frontend.Reply{})
	})
}

func TestTLSEndsWithCloseNotify(t *testing.T) {
	for name, prepare := range map[string]func(*tlsScene){
		"light": func(s *tlsScene) { s.expect(s.send(10)) },
		"heavy": func(s *tlsScene) {
			for !s.moved() {
				s.expect(s.send(200 << 10))
			}
			for tick := time.Tick(time.Millisecond); s.Metrics().Replies.Load() < s.Metrics().Requests.Load(); { // Close interrupts a write
				<-tick
			}
		},
		"greeted": (*tlsScene).greet,
	} {
		for _, graceful := range []bool{false, true} {
			onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
				s.client = tlstest.Client(s.wire)
				if prepare(s); graceful {
					go s.Shutdown(t.Context())
				} else {
					go s.Close()
				}
				if _, err := io.ReadAll(s.client); err != nil {
					t.Errorf("%s, graceful %t: %v", name, graceful, err)
				}
			})
		}
	}
}

func (s *tlsScene) greet() {
	greeting := s.send(0)
	(<-s.turns).Complete(frontend.Reply{Parts: [][]byte{greeting}, Greeting: true})
	s.expect(greeting)
}

func TestTLSClientWithoutItsFirstReplyIsOnlyReset(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		s.greet()
		frontendtest.SendLines(t, s.client, s.frames(100)[:50])
		s.wire.flush()
		go s.Shutdown(t.Context())
		if _, err := io.ReadAll(s.client); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("got %v, want a reset", err)
		}
	})
}

// The loop has decrypted more than the large frame's block takes when it finds that the connection has to move.
func TestTLSKeepsWhatFollowsALargeFrameWhenItMoves(t *testing.T) {
	onEachTLSEngine(t, func(t *testing.T, s *tlsScene) {
		if s.expect(s.send(300<<10, 600<<10, 100)); !s.moved() {
			t.Error("the connection has stayed on its loop")
		}
	})
}

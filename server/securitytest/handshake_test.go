package securitytest

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/kafka"
	"ringlog/frontend/native"
	"ringlog/frontend/security"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/devcert"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// backlogged makes connections report many unread responses after their first request.
type backlogged struct{ frontend.Protocol }

func (p backlogged) NewSession(conn frontend.Conn) frontend.Session {
	return p.Protocol.NewSession(&backloggedConn{SecureConn: conn.(frontend.SecureConn)})
}

type backloggedConn struct {
	frontend.SecureConn
	turns int
}

func (c *backloggedConn) Turn(onTurn func()) frontend.Turn {
	c.turns++
	return c.SecureConn.Turn(onTurn)
}

func (c *backloggedConn) Pending() int { return 100 * c.turns }

func TestSessionsBeforeAuthentication(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(t, b, name, 1, nil)
	log, pool, authority := slog.New(slog.DiscardHandler), buffer.NewPool(t.Name(), 8<<20), &security.Authority{Image: b.Image}
	settings := security.Settings{"sasl.enabled.mechanisms": "PLAIN", "sasl.jaas.config": `M required user_alice="` + password + `";`}
	listener := must(settings.NewListener(authority, log, "SASL_PLAINTEXT", "TEST"))
	listener.FailureDelay = 0
	overKafka := kafka.New(kafka.Options{Broker: b, Logger: log}).ForListener(kafka.Listener{Name: "TEST", Security: listener})
	overNative := native.New(native.Options{Broker: b, Security: listener, Memory: admission.New(1 << 20), FrameBytesMax: 1 << 20, Logger: log})
	connect := func() *fuzzConn { return &fuzzConn{replies: make(chan []byte, 1), closed: make(chan struct{})} }

	t.Run("frame limits", func(t *testing.T) {
		header := func(kind wire.Kind, length int) []byte {
			prefix := make([]byte, wire.HeaderBytes)
			wire.Header{Kind: kind, Length: length}.Put(prefix)
			return prefix
		}
		expect := func(label string, s frontend.Session, prefix []byte, admitted bool) {
			if _, err := s.FrameBytes(prefix); (err == nil) != admitted {
				t.Errorf("%s: %v", label, err)
			}
		}
		k, n := overKafka.NewSession(connect()), overNative.NewSession(connect())
		expect("Kafka, 64 KiB", k, binary.BigEndian.AppendUint32(nil, 64<<10), true)
		expect("Kafka, more", k, binary.BigEndian.AppendUint32(nil, 64<<10+1), false)
		expect("native token, 64 KiB", n, header(wire.KindAuthenticate, 64<<10), true)
		expect("native token, more", n, header(wire.KindAuthenticate, 64<<10+1), false)
		expect("large hello", n, header(wire.KindHello, 8<<10), false)
		expect("request before hello", n, header(wire.KindPing, wire.HeaderBytes), false)
		hello := nativeHello("")
		frame := must(pool.Get(t.Context(), len(hello)))
		check(n.Receive(frame, frame.Bytes()[:copy(frame.Bytes(), hello)]))
		expect("large produce after hello", n, header(wire.KindProduce, 64<<10+1), false)

		k.Closed(security.ErrUnauthenticated)
		n.Closed(security.ErrUnauthenticated)
		if failures := authority.Metrics.AuthenticationFailures.Load(); failures != 2 {
			t.Errorf("%d failures were counted, want 2", failures)
		}
	})

	t.Run("tokens without a header", func(t *testing.T) {
		begin := func(mechanism string) string {
			return string(kafkaFrame(&kmsg.SASLHandshakeRequest{Version: 0, Mechanism: mechanism}))
		}
		bare := func(token string) string {
			return string(binary.BigEndian.AppendUint32(nil, uint32(len(token)))) + token
		}
		token := "\x00alice\x00" + password
		login := begin("PLAIN") + bare(token)
		for label, row := range map[string]struct {
			stream         string
			served, closed bool
		}{
			"valid":                      {login, true, false},
			"wrong password":             {begin("PLAIN") + bare(token+"x"), false, true},
			"after a disabled mechanism": {begin("GSSAPI") + login, true, false},
			"re-authentication":          {login + begin("PLAIN") + string(kafkaFrame(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(token)})), true, false},
		} {
			c, closed := connect(), true
			replies := c.send(t, overKafka, pool, append([]byte(row.stream), kafkaFrame(new(kmsg.MetadataRequest))...))
			c.once.Do(func() { closed = false })
			if strings.Contains(string(replies), name) != row.served || closed != row.closed {
				t.Errorf("%s: closed %t after %q", label, closed, replies)
			}
		}
		if replies := connect().send(t, backlogged{overKafka}, pool, []byte(login+string(kafkaFrame(new(kmsg.MetadataRequest))))); strings.Contains(string(replies), name) {
			t.Error("a token was accepted behind many unread responses")
		}
	})
}

func TestExpiryEndsANativeSubscription(t *testing.T) {
	t.Parallel()
	f := start(t, "listener.name.native.connections.max.reauth.ms=300")
	f.grant(rights{topic: meta.OpRead})
	conn := must(f.as("alice").Native(new(net.Dialer).DialContext)(f.ctx, "tcp", f.server.NativeAddr()))
	defer conn.Close()
	check(conn.SetDeadline(time.Now().Add(devcluster.Timeout)))
	must(conn.Write(append(nativeHello(""), nativeFrame(wire.KindSubscribe, &wire.Subscribe{Credit: 1 << 30, Positions: []wire.Position{{Partition: wire.Partition{Topic: f.topicID}}}})...)))
	ended := make(chan error)
	go func() {
		_, err := io.Copy(io.Discard, conn)
		ended <- err
	}()
	for pace := time.Tick(50 * time.Millisecond); ; {
		select {
		case <-pace:
			check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("x")).FirstErr())
		case err := <-ended:
			if errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the subscription outlived its session")
			}
			return
		}
	}
}

func TestPeerPortRejectsAListedSubjectFromAnotherCA(t *testing.T) {
	t.Parallel()
	f := start(t)
	foreign := must(devcert.Issue(f.path("forged"), "broker", tomorrow, must(devcert.Issue(f.path("foreign"), "ca", tomorrow, nil))))
	for _, config := range []*tls.Config{f.tls(*foreign), f.tls()} {
		if _, err := must(f.dial(f.peer, clientauth.Config{TLS: config})).Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "remote error: tls") {
			t.Errorf("with %d certificates: %v", len(config.Certificates), err)
		}
	}
}

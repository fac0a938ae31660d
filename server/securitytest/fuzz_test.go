package securitytest

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/kafka"
	"ringlog/frontend/native"
	"ringlog/frontend/security"
	wire "ringlog/internal/nativewire"
)

// logins are the mechanism and the messages of attempts without a valid credential.
var logins = [][]string{
	{"PLAIN", "\x00alice\x00guess"},
	{"SCRAM-SHA-256", "n,,n=alice,r=abc", "c=biws,r=abc,p=AAAA"},
	{"SCRAM-SHA-512", "n,a=alice,n=alice,r=abc"},
	{"OAUTHBEARER", "n,,\x01auth=Bearer eyJhbGciOiJSUzI1NiJ9.e30.AAAA\x01\x01"},
	{"GSSAPI", ""},
}

// fuzzConn runs a session without a network, one request at a time.
type fuzzConn struct {
	frontend.SecureConn
	replies chan []byte
	closed  chan struct{}
	once    sync.Once
	onTurn  func()
	open    bool // a turn awaits its reply
}

func (c *fuzzConn) Turn(onTurn func()) frontend.Turn   { c.onTurn, c.open = onTurn, true; return c }
func (c *fuzzConn) PeerCertificate() *x509.Certificate { return nil }
func (c *fuzzConn) Pending() int                       { return 0 }
func (c *fuzzConn) RemoteAddr() net.Addr               { return &net.TCPAddr{} }
func (c *fuzzConn) LocalAddr() net.Addr                { return &net.TCPAddr{} }
func (c *fuzzConn) Push(frontend.Reply) bool           { panic("push before authentication") }
func (c *fuzzConn) Close(error)                        { c.once.Do(func() { close(c.closed) }) }

func (c *fuzzConn) Complete(r frontend.Reply) {
	data := bytes.Join(r.Parts, nil)
	if r.Release != nil {
		r.Release()
	}
	c.replies <- data
}

// send returns the replies until the stream or the connection ends.
func (c *fuzzConn) send(t testing.TB, p frontend.Protocol, pool *buffer.Pool, stream []byte) (replies []byte) {
	session := p.NewSession(c)
	defer session.Closed(nil)
	for prefix := p.PrefixBytes(); len(stream) >= prefix; {
		n, err := session.FrameBytes(stream[:prefix])
		if err == nil && n > security.FrameBytesMax+prefix {
			t.Fatalf("a frame of %d bytes was admitted", n)
		}
		if err != nil || n < prefix || n > len(stream) {
			break
		}
		frame := must(pool.Get(t.Context(), n))
		c.onTurn, c.open = nil, false
		if session.Receive(frame, frame.Bytes()[:copy(frame.Bytes(), stream[:n])]) != nil {
			break
		}
		if stream = stream[n:]; c.onTurn != nil {
			c.onTurn()
		}
		if c.open {
			select {
			case reply := <-c.replies:
				replies = append(replies, reply...)
			case <-c.closed:
				return replies
			}
		}
	}
	return replies
}

// fatalLog turns the log entry of a contained panic into a crash.
type fatalLog struct{}

func (fatalLog) Write(entry []byte) (int, error) { panic(string(entry)) }

// fuzzUnauthenticated checks that no byte stream panics, changes the metadata, or gets a response to the
// metadata request that follows it. ACLs are off, so that only authentication protects the broker.
func fuzzUnauthenticated(f *testing.F, metadata []byte, open func(*broker.Broker, *security.Listener, *slog.Logger) frontend.Protocol) {
	b, _ := brokertest.Start(f, brokertest.NewEngine(), brokertest.Options{})
	id, pool := brokertest.CreateTopic(f, b, name, 1, nil).ID, buffer.NewPool("fuzz", 8<<20)
	log := slog.New(slog.NewTextHandler(fatalLog{}, &slog.HandlerOptions{Level: slog.LevelError}))
	settings := security.Settings{"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "sasl.jaas.config": `M required user_alice="` + password + `";`,
		"sasl.oauthbearer.jwks.endpoint.url": "file:", "sasl.oauthbearer.expected.issuer": "i", "sasl.oauthbearer.expected.audience": "a"}
	listener := must(settings.NewListener(&security.Authority{Image: b.Image}, log, "SASL_PLAINTEXT", "FUZZ"))
	listener.FailureDelay = 0
	protocol := open(b, listener, log)
	f.Fuzz(func(t *testing.T, stream []byte) {
		c := &fuzzConn{replies: make(chan []byte, 1), closed: make(chan struct{})}
		if replies := c.send(t, protocol, pool, slices.Concat(stream, metadata)); bytes.Contains(replies, id[:]) || b.Image().TopicCount() != 1 {
			t.Fatalf("served without authentication: %q", replies)
		}
	})
}

func kafkaFrame(request kmsg.Request) []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)
}

func FuzzKafkaBeforeAuthentication(f *testing.F) {
	for _, login := range logins {
		for version := range int16(3) {
			stream := append(kafkaFrame(&kmsg.ApiVersionsRequest{Version: 2 * version, ClientSoftwareName: "a", ClientSoftwareVersion: "1"}),
				kafkaFrame(&kmsg.SASLHandshakeRequest{Version: min(version, 1), Mechanism: login[0]})...)
			for _, message := range login[1:] {
				if version == 0 {
					stream = append(binary.BigEndian.AppendUint32(stream, uint32(len(message))), message...)
				} else {
					stream = append(stream, kafkaFrame(&kmsg.SASLAuthenticateRequest{Version: version, SASLAuthBytes: []byte(message)})...)
				}
			}
			f.Add(stream)
		}
	}
	fuzzUnauthenticated(f, kafkaFrame(&kmsg.MetadataRequest{Version: 12}), func(b *broker.Broker, l *security.Listener, log *slog.Logger) frontend.Protocol {
		return kafka.New(kafka.Options{Broker: b, AutoCreateTopics: true, Logger: log}).ForListener(kafka.Listener{Name: "FUZZ", Security: l})
	})
}

func FuzzNativeBeforeAuthentication(f *testing.F) {
	for _, login := range logins {
		stream := nativeFrame(wire.KindAuthenticate, &wire.Authenticate{Mechanism: login[0], Token: []byte(login[1])})
		for _, message := range login[2:] {
			stream = append(stream, nativeFrame(wire.KindAuthenticate, &wire.Authenticate{Token: []byte(message)})...)
		}
		f.Add(append(nativeHello("a"), stream...))
		f.Add(append(stream, nativeHello("a")...))
	}
	fuzzUnauthenticated(f, nativeFrame(wire.KindMetadata, &wire.MetadataRequest{Topics: []string{name}}), func(b *broker.Broker, l *security.Listener, log *slog.Logger) frontend.Protocol {
		return native.New(native.Options{Broker: b, Security: l, Memory: admission.New(1 << 20), FrameBytesMax: 1 << 20, Logger: log})
	})
}

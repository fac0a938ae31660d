// Package clientauth opens client connections with TLS and SASL.
package clientauth

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"ringlog/internal/auth/tlsconn"
	wire "ringlog/internal/nativewire"
)

const responseBytesMax = 64 << 10

var errResponse = errors.New("invalid SASL response; check the address and security.protocol")

// Config says how to connect. Nil fields turn their layer off.
type Config struct {
	TLS  *tls.Config
	SASL sasl.Mechanism
	// Ambient says that Kerberos credentials come from the process: its default ticket cache or its JAAS file.
	Ambient bool

	user, password, token string // for HTTP
	values                map[string]string
}

// DialTLS is TLS with the host name rules of Kafka's clients. It is for dialers that use tlsconn.
func (c Config) DialTLS() *tls.Config { return tlsconn.VerifyLikeKafka(c.TLS, true) }

// Dialer opens a connection.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// roundTrip sends one SASL message. mechanism is set for the first.
type roundTrip func(conn net.Conn, mechanism string, token []byte) ([]byte, error)

// Kafka returns a dialer of authenticated Kafka connections. They do not re-authenticate.
func (c Config) Kafka(dial Dialer) Dialer { return c.wrap(dial, kafkaRoundTrip) }

// Native returns a dialer of authenticated connections that are ready for Hello.
func (c Config) Native(dial Dialer) Dialer { return c.wrap(dial, nativeRoundTrip) }

func (c Config) wrap(dial Dialer, send roundTrip) Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
		conn := socket
		if c.TLS != nil {
			secured := tlsconn.Client(socket, c.DialTLS(), address)
			conn, err = secured, secured.Handshake()
		}
		if err == nil && c.SASL != nil {
			err = c.authenticate(ctx, conn, address, send)
		}
		if err != nil {
			_ = socket.Close()
			return nil, err
		}
		return conn, nil
	}
}

func (c Config) authenticate(ctx context.Context, conn net.Conn, address string, send roundTrip) error {
	session, token, err := c.SASL.Authenticate(ctx, address)
	for mechanism, done := c.SASL.Name(), false; err == nil && !done; mechanism = "" {
		if token, err = send(conn, mechanism, token); err == nil {
			done, token, err = session.Challenge(token)
		}
	}
	if err == nil && len(token) > 0 { // GSSAPI ends with a message from the client
		_, err = send(conn, "", token)
	}
	return err
}

// exchange writes a frame and returns the body of the response, whose length bodyBytes takes from its header.
func exchange(conn net.Conn, frame []byte, headerBytes int, bodyBytes func(header []byte) int) ([]byte, error) {
	if _, err := conn.Write(frame); err != nil {
		return nil, err
	}
	header := make([]byte, headerBytes)
	if _, err := io.ReadFull(conn, header); err != nil {
		return nil, err
	}
	n := bodyBytes(header)
	if n < 0 || n > responseBytesMax {
		return nil, errResponse
	}
	body := make([]byte, n)
	_, err := io.ReadFull(conn, body)
	return body, err
}

func nativeRoundTrip(conn net.Conn, mechanism string, token []byte) ([]byte, error) {
	var codec wire.Codec
	h, message := wire.Header{Kind: wire.KindAuthenticate}, &wire.Authenticate{Mechanism: mechanism, Token: token}
	body, err := exchange(conn, codec.AppendFrame(nil, h, message), wire.HeaderBytes, func(header []byte) int {
		h, _ = wire.ParseHeader(header) // exchange rejects an invalid length
		return h.Length - wire.HeaderBytes
	})
	if err != nil {
		return nil, err
	}
	if h.Code != 0 {
		return nil, h.Code
	}
	err = codec.Decode(body, message)
	return message.Token, err
}

func kafkaRoundTrip(conn net.Conn, mechanism string, token []byte) ([]byte, error) {
	call := func(request kmsg.Request, response kmsg.Response, code *int16) error {
		body, err := exchange(conn, kmsg.NewRequestFormatter().AppendRequest(nil, request, 0), 8, func(header []byte) int {
			return int(binary.BigEndian.Uint32(header)) - 4
		})
		if err == nil {
			err = response.ReadFrom(body)
		}
		return errors.Join(err, kerr.ErrorForCode(*code))
	}
	if response := new(kmsg.SASLHandshakeResponse); mechanism != "" {
		if err := call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}, response, &response.ErrorCode); err != nil {
			return nil, err
		}
	}
	response := new(kmsg.SASLAuthenticateResponse)
	err := call(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}, response, &response.ErrorCode)
	return response.SASLAuthBytes, err
}

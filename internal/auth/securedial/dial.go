// Package securedial opens client connections with TLS and SASL, from credentials that are already loaded.
//
// Package client links it, so it imports no library but franz-go's SASL interface. Package clientauth adds
// properties files, key stores, Kerberos and the Kafka protocol.
package securedial

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"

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
}

// Dialer opens a connection.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// RoundTrip sends one SASL message and returns the response. mechanism is set for the first.
type RoundTrip func(conn net.Conn, mechanism string, token []byte) ([]byte, error)

// Native returns a dialer of authenticated connections that are ready for Hello.
func (c Config) Native(dial Dialer) Dialer { return c.Wrap(dial, nativeRoundTrip) }

// Wrap returns a dialer that secures the connections of dial. send carries the SASL messages.
func (c Config) Wrap(dial Dialer, send RoundTrip) Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
		conn := socket
		if c.TLS != nil {
			secured := tlsconn.Client(socket, tlsconn.VerifyLikeKafka(c.TLS, true), address)
			conn, err = secured, secured.Handshake()
		}
		if err == nil && c.SASL != nil {
			err = LogIn(ctx, c.SASL, address, func(mechanism string, token []byte) ([]byte, error) { return send(conn, mechanism, token) })
		}
		if err != nil {
			_ = socket.Close()
			return nil, err
		}
		return conn, nil
	}
}

// LogIn runs one SASL exchange. send is a RoundTrip on the connection to address.
func LogIn(ctx context.Context, credentials sasl.Mechanism, address string, send func(mechanism string, token []byte) ([]byte, error)) error {
	session, token, err := credentials.Authenticate(ctx, address)
	for mechanism, done := credentials.Name(), false; err == nil && !done; mechanism = "" {
		if token, err = send(mechanism, token); err == nil {
			done, token, err = session.Challenge(token)
		}
	}
	if err == nil && len(token) > 0 { // GSSAPI ends with a message from the client
		_, err = send("", token)
	}
	return err
}

// Exchange writes a frame and returns the body of the response, whose length bodyBytes takes from its header.
func Exchange(conn net.Conn, frame []byte, headerBytes int, bodyBytes func(header []byte) int) ([]byte, error) {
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
	body, err := Exchange(conn, codec.AppendFrame(nil, h, message), wire.HeaderBytes, func(header []byte) int {
		h, _ = wire.ParseHeader(header) // Exchange rejects an invalid length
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

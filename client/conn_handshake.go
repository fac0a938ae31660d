package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"time"

	wire "ringlog/internal/nativewire"
)

// errSessionUnknown is a rejection of the request about a session. The connection works nonetheless.
var errSessionUnknown = errors.New("the broker does not describe the SASL session")

// handshake sends Hello. With SASL it adds a request about a session, whose response would later wait behind records.
func (c *conn) handshake(kind wire.Kind, aboutSession wire.Message) (loginSession, error) {
	var codec wire.Codec
	hello := &wire.Hello{Magic: wire.Magic, VersionMin: wire.Version, VersionMax: wire.Version, ClientID: c.pool.config.ClientID}
	out := codec.AppendFrame(nil, wire.Header{Kind: wire.KindHello}, hello)
	if c.pool.config.SASL != nil {
		out = codec.AppendFrame(out, wire.Header{Kind: kind}, aboutSession)
	}
	session := loginSession{asked: time.Now()}
	if _, err := c.socket.Write(out); err != nil {
		return session, err
	}
	if err := c.readWelcome(); err != nil || c.pool.config.SASL == nil {
		return session, err
	}
	f, err := c.readResponse()
	switch {
	case err != nil:
	case f.Code != 0:
		err = errSessionUnknown
	default:
		err = codec.Decode(f.body, &session.Session)
	}
	return session, err
}

// readResponse reads a frame of the handshake, which only the notices of a quota can precede.
func (c *conn) readResponse() (*frame, error) {
	for f := new(frame); ; {
		if err := f.read(c.socket); err != nil || f.Kind != wire.KindThrottled {
			return f, err
		}
		if err := c.noteThrottled(f); err != nil {
			return f, err
		}
	}
}

func (c *conn) readWelcome() error {
	f, err := c.readResponse()
	if err != nil {
		return c.explainMismatch(err, true)
	}
	if f.Code == wire.CodeUnsupported {
		return fmt.Errorf("%w; this client needs version %d, so upgrade the broker to Ringlog 0.8.0 or later", f.err(), wire.Version)
	}
	if err := f.err(); err != nil {
		return err
	}
	var welcome wire.Welcome
	if err := new(wire.Codec).Decode(f.body, &welcome); err != nil {
		return err
	}
	if len(welcome.Mechanisms) > 0 && c.pool.config.SASL == nil {
		return errLoginRequired
	}
	return nil
}

// explainMismatch adds a hint if the peer has closed a new connection or has responded in another protocol. Other errors,
// such as a reset or a TLS alert, say nothing about the address. dialed is set if TLS and SASL, if any, have succeeded.
func (c *conn) explainMismatch(err error, dialed bool) error {
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case !notTLS && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, wire.ErrMalformed):
		return err
	case c.pool.config.TLS == nil:
		return fmt.Errorf("%w (does the broker require TLS, and is this its native-addr?)", err)
	case !dialed:
		return fmt.Errorf("%w (does the broker use TLS, and is this its native-addr?)", err)
	}
	return fmt.Errorf("%w (is this the broker's native-addr?)", err)
}

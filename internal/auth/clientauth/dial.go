// Package clientauth loads the TLS and SASL settings of a client, and uses them for Kafka connections and the admin API.
package clientauth

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"ringlog/internal/auth/securedial"
	"ringlog/internal/auth/tlsconn"
)

// Config says how to connect. Nil fields turn their layer off.
type Config struct {
	TLS  *tls.Config
	SASL sasl.Mechanism
	// Ambient says that Kerberos credentials come from the process: its default ticket cache or its JAAS file.
	Ambient bool
	// Librdkafka says that the file has a name which only librdkafka reads, and none which only Java reads.
	Librdkafka bool

	user, password, token string // for HTTP
	values                map[string]string
}

// DialTLS is TLS with the host name rules of Kafka's clients. It is for dialers that use tlsconn.
func (c Config) DialTLS() *tls.Config { return tlsconn.VerifyLikeKafka(c.TLS, true) }

// Kafka returns a dialer of authenticated Kafka connections. They do not re-authenticate.
func (c Config) Kafka(dial securedial.Dialer) securedial.Dialer {
	return securedial.Config{TLS: c.TLS, SASL: c.SASL}.Wrap(dial, kafkaRoundTrip)
}

// Native returns a dialer of authenticated connections that are ready for Hello.
func (c Config) Native(dial securedial.Dialer) securedial.Dialer {
	return securedial.Config{TLS: c.TLS, SASL: c.SASL}.Native(dial)
}

func kafkaRoundTrip(conn net.Conn, mechanism string, token []byte) ([]byte, error) {
	call := func(request kmsg.Request, response kmsg.Response, code *int16) error {
		body, err := securedial.Exchange(conn, kmsg.NewRequestFormatter().AppendRequest(nil, request, 0), 8, func(header []byte) int {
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

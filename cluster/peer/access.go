package peer

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"ringlog/internal/auth/tlsconn"
)

// Access says who may use the port, beyond what the TLS handshake checks.
type Access struct {
	// Key, if set, is a secret that both sides of a connection between nodes must have.
	Key []byte
	// CheckNode, if set, rejects a TLS client that is not a node.
	CheckNode func(tls.ConnectionState) error
	// Kafka, if set, takes over the connections of Kafka clients, together with the bytes that were read from them.
	// Key and CheckNode do not apply to those.
	Kafka func(conn net.Conn, read []byte)
}

var errNotNode = errors.New("the caller is not a node of this cluster")

// ErrNoTLS is returned when a peer port responds to a TLS handshake that it has neither TLS nor a login.
var ErrNoTLS = errors.New("that peer port does not use TLS; all nodes need the same security protocol for it (PEER in listener.security.protocol.map)")

// reportNoTLS responds with an empty frame, because a closed connection could also be a crash or a proxy.
// It first reads the rest of the TLS record, so that closing does not reset the connection.
func reportNoTLS(conn net.Conn, opening []byte) {
	_, _ = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint16(opening[3:]))-int64(len(opening[5:])))
	_ = WriteFrame(conn)
}

// isNoTLS recognizes the response of reportNoTLS. crypto/tls sets Conn only for the first record.
func isNoTLS(err error) bool {
	var record tls.RecordHeaderError
	return errors.As(err, &record) && record.Conn != nil && record.RecordHeader == [5]byte{}
}

// openingBytes tell the protocols apart. No first frame of either is shorter.
const openingBytes = headerBytes + 2

// isKafka looks for a small length, API key and version, without the JSON object that follows a node's checksum.
func isKafka(opening []byte) bool {
	return opening[0] == 0 && opening[4] == 0 && opening[6] == 0 && string(opening[headerBytes:]) != `{"`
}

// CheckCertificate applies CheckNode to an accepted connection.
func (a Access) CheckCertificate(conn net.Conn) error {
	if secured, ok := conn.(*tlsconn.Conn); ok && a.CheckNode != nil {
		return a.CheckNode(secured.ConnectionState())
	}
	return nil
}

// readHello authenticates the node that has sent opening.
func (a Access) readHello(conn net.Conn, opening []byte) (hello, error) {
	if err := a.CheckCertificate(conn); err != nil {
		return hello{}, fmt.Errorf("%w: %w", errNotNode, err)
	}
	if bytes.HasPrefix(opening, []byte{0x16, 0x03}) { // a TLS handshake record
		if a.Key == nil {
			reportNoTLS(conn, opening)
		}
		return hello{}, fmt.Errorf("%w: the caller uses TLS, but this peer port does not; all nodes need the same security protocol for it", ErrMalformed)
	}
	whole := struct {
		io.Reader
		io.Writer
	}{io.MultiReader(bytes.NewReader(opening), conn), conn}
	if a.Key != nil {
		key, err := bindKey(conn, a.Key)
		if err == nil {
			err = acceptLogin(whole, key)
		}
		if err != nil {
			return hello{}, err
		}
	}
	return ReadJSON[hello](whole, GreetingBytesMax)
}

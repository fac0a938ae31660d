package peer

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"ringlog/internal/auth/tlsconn"
)

// With Access.Key, four frames precede the hello: the dialer's nonce, the acceptor's nonce, the dialer's proof and the
// acceptor's proof. The acceptor proves last, so that a caller gets nothing against which to test passwords.

// loginFailureDelay slows down guessing.
const loginFailureDelay = 100 * time.Millisecond

// ErrLogin is returned when the other side does not prove that it has the key.
var ErrLogin = errors.New("peer login failed: all nodes need the same security protocol, username and password for the peer port, and no proxy may terminate TLS between them")

type loginFrame struct {
	Nonce [32]byte `json:",omitzero"`
	Proof []byte   `json:",omitempty"`
}

func newNonce() (f loginFrame) {
	_, _ = rand.Read(f.Nonce[:]) // never fails
	return f
}

// bindKey returns the key for one connection. With TLS it depends on the channel binding of RFC 9266, so that a proof
// cannot be relayed to another connection.
func bindKey(conn net.Conn, key []byte) ([]byte, error) {
	secured, ok := conn.(*tlsconn.Conn)
	if !ok {
		return key, nil
	}
	if err := secured.Handshake(); err != nil {
		return nil, err
	}
	state := secured.ConnectionState()
	binding, err := state.ExportKeyingMaterial("EXPORTER-Channel-Binding", []byte{}, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLogin, err)
	}
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "channel %x", binding)
	return mac.Sum(nil), nil
}

// proofs returns what each side must send.
func proofs(key []byte, dialer, acceptor loginFrame) (ofDialer, ofAcceptor []byte) {
	sign := func(side string) []byte {
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s %x %x", side, dialer.Nonce, acceptor.Nonce)
		return mac.Sum(nil)
	}
	return sign("dialer"), sign("acceptor")
}

func exchange(conn io.ReadWriter, own loginFrame) (loginFrame, error) {
	if err := WriteJSON(conn, own); err != nil {
		return loginFrame{}, err
	}
	return ReadJSON[loginFrame](conn, GreetingBytesMax)
}

func logIn(conn io.ReadWriter, key []byte) error {
	own := newNonce()
	other, err := exchange(conn, own)
	if err != nil {
		return err
	}
	if other.Nonce == [32]byte{} { // the rejection of a node without a key
		return ErrLogin
	}
	proof, want := proofs(key, own, other)
	if other, err = exchange(conn, loginFrame{Proof: proof}); err == nil && !hmac.Equal(other.Proof, want) {
		return ErrLogin
	}
	return err
}

func acceptLogin(conn io.ReadWriter, key []byte) error {
	other, err := ReadJSON[loginFrame](conn, GreetingBytesMax)
	if err != nil {
		return err
	}
	if other.Nonce == [32]byte{} { // the hello of a node without a key, which would take any response for an identity
		return ErrLogin
	}
	own := newNonce()
	want, proof := proofs(key, other, own)
	if other, err = exchange(conn, own); err != nil {
		return err
	}
	if !hmac.Equal(other.Proof, want) {
		time.Sleep(loginFailureDelay)
		_ = WriteJSON(conn, loginFrame{})
		return ErrLogin
	}
	return WriteJSON(conn, loginFrame{Proof: proof})
}

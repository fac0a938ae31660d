// Package kerberos implements both sides of SASL/GSSAPI (RFC 4752) without a security layer.
//
// The gokrb5 library supplies message formats, ciphers and the exchanges with a KDC. Tickets are checked here: the
// library's acceptor takes the client's name from the authenticator, which the client writes.
package kerberos

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/oiweiwei/gokrb5.fork/v9/crypto"
	"github.com/oiweiwei/gokrb5.fork/v9/gssapi"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/keyusage"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// Mechanism is the SASL name.
const Mechanism = "GSSAPI"

// Values of RFC 4121 and RFC 4752.
const (
	mechanismOID = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"
	requestToken = mechanismOID + "\x01\x00"
	replyToken   = mechanismOID + "\x02\x00"

	checksumBytes       = 24
	checksumFlagsOffset = 20
	bindingBytes        = 16

	sentByAcceptor = 1
	acceptorSubkey = 4

	noSecurityLayer = 1
)

var (
	errMalformed = errors.New("malformed Kerberos message")
	errIntegrity = errors.New("the integrity check of a Kerberos message failed")
	errLayer     = errors.New("the peer requires a SASL security layer; use TLS instead")
)

// recoverAs turns a panic into an error. The library indexes its input without checking lengths.
func recoverAs(err *error, replacement error) {
	if recover() != nil {
		*err = replacement
	}
}

func frame(kind string, message []byte) ([]byte, error) {
	return asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, IsCompound: true, Bytes: append([]byte(kind), message...)})
}

// unframe returns nil unless token is of the given kind.
func unframe(kind string, token []byte) []byte {
	var outer asn1.RawValue
	if _, err := asn1.Unmarshal(token, &outer); err != nil || outer.Class != asn1.ClassApplication || outer.Tag != 0 || !bytes.HasPrefix(outer.Bytes, []byte(kind)) {
		return nil
	}
	return outer.Bytes[len(kind):]
}

// negotiation signs and verifies the two messages that agree on a security layer.
type negotiation struct {
	key      types.EncryptionKey
	flags    byte // of the message that this side sends
	sequence uint32
}

func usageOf(flags byte) uint32 {
	if flags&sentByAcceptor != 0 {
		return keyusage.GSSAPI_ACCEPTOR_SEAL
	}
	return keyusage.GSSAPI_INITIATOR_SEAL
}

func (n negotiation) message() ([]byte, error) {
	cipher, err := crypto.GetEtype(n.key.KeyType)
	if err != nil {
		return nil, err
	}
	token := gssapi.WrapToken{Flags: n.flags, EC: uint16(cipher.GetHMACBitLength() / 8), SndSeqNum: uint64(n.sequence), Payload: []byte{noSecurityLayer, 0, 0, 0}}
	if err := token.SetCheckSum(n.key, usageOf(n.flags)); err != nil {
		return nil, err
	}
	return token.Marshal()
}

// verify checks the peer's message. As in Kafka, an authorization id in it has no effect.
func (n negotiation) verify(message []byte) error {
	if len(message) <= gssapi.HdrLen {
		return errMalformed
	}
	header, body := message[:gssapi.HdrLen], message[gssapi.HdrLen:]
	rotation := int(binary.BigEndian.Uint16(header[6:])) % len(body) // Windows puts the checksum first
	var token gssapi.WrapToken
	if token.Unmarshal(slices.Concat(header, body[rotation:], body[:rotation]), n.flags&sentByAcceptor == 0) != nil || len(token.Payload) < 4 {
		return errMalformed
	}
	if valid, _ := token.Verify(n.key, usageOf(token.Flags)); !valid { // the error has the correct checksum
		return errIntegrity
	}
	if token.Payload[0]&noSecurityLayer == 0 {
		return errLayer
	}
	return nil
}

// Package kerberostest issues Kerberos tickets without a KDC, and has the logins that are compared with Kafka.
package kerberostest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/oiweiwei/gokrb5.fork/v9/asn1tools"
	"github.com/oiweiwei/gokrb5.fork/v9/crypto"
	"github.com/oiweiwei/gokrb5.fork/v9/gssapi"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/asnAppTag"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/chksumtype"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/etypeID"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/keyusage"
	"github.com/oiweiwei/gokrb5.fork/v9/keytab"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// The realm and the broker's principal.
const (
	Realm   = "RINGLOG.TEST"
	Service = "kafka/localhost"
)

// Config is a krb5.conf that causes no DNS lookups.
const Config = "[libdefaults]\ndefault_realm = " + Realm + "\ndns_lookup_kdc = false\ndns_lookup_realm = false\ndns_uri_lookup = false\n" +
	"dns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = \"\"\n"

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WriteFile returns the path of a new temporary file.
func WriteFile(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Key returns an AES-256 key that depends only on seed.
func Key(seed byte) types.EncryptionKey {
	return types.EncryptionKey{KeyType: etypeID.AES256_CTS_HMAC_SHA1_96, KeyValue: bytes.Repeat([]byte{seed}, 32)}
}

var (
	weakKey = types.EncryptionKey{KeyType: etypeID.RC4_HMAC, KeyValue: make([]byte, 16)}
	httpKey = Key(200)
)

// Keytab returns a keytab with Key(version) for Service, an RC4 key, and the key of another service.
func Keytab(t testing.TB, versions ...byte) string {
	table := keytab.New()
	add := func(service string, version byte, key types.EncryptionKey) {
		owner := keytab.Principal{NumComponents: 2, Realm: Realm, Components: []string{service, "localhost"}, NameType: 1}
		table.Entries = append(table.Entries, keytab.Entry{Principal: owner, Timestamp: time.Now(), KVNO8: version, KVNO: uint32(version), Key: key})
	}
	add("kafka", 1, weakKey)
	add("HTTP", 1, httpKey)
	for _, version := range versions {
		add("kafka", version, Key(version))
	}
	data, err := table.Marshal()
	check(t, err)
	return string(data)
}

// Login has the parts of a login without mutual authentication.
type Login struct {
	Service       string
	ServiceKey    types.EncryptionKey
	KeyVersion    int
	Ticket        messages.EncTicketPart
	Authenticator types.Authenticator
	Layer         string // payload of the last message
	LayerKey      types.EncryptionKey
	Rotated       bool
}

// NewLogin returns a valid login with version 1 of the service's key.
func NewLogin(t testing.TB, principal string) *Login {
	name, realm := types.ParseSPNString(principal)
	authenticator, err := types.NewAuthenticator(realm, name)
	check(t, err)
	authenticator.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: []byte{0: 16, 20: gssapi.ContextFlagInteg, 23: 0}}
	issued, key := authenticator.CTime.Add(-time.Hour), Key(100)
	return &Login{
		Service: Service, ServiceKey: Key(1), KeyVersion: 1, Authenticator: authenticator, Layer: "\x01\x00\x00\x00", LayerKey: key,
		Ticket: messages.EncTicketPart{Flags: types.NewKrbFlags(), Key: key, CRealm: realm, CName: name, AuthTime: issued, StartTime: issued, EndTime: issued.Add(2 * time.Hour)},
	}
}

// Seal encrypts the ticket.
func (l *Login) Seal(t testing.TB) messages.Ticket {
	plain, err := asn1.Marshal(l.Ticket)
	check(t, err)
	sealed, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(plain, asnAppTag.EncTicketPart), l.ServiceKey, keyusage.KDC_REP_TICKET, l.KeyVersion)
	check(t, err)
	return messages.Ticket{TktVNO: 5, Realm: Realm, SName: types.NewPrincipalName(1, l.Service), EncPart: sealed}
}

// Messages returns the client's two messages.
func (l *Login) Messages(t testing.TB) [][]byte {
	request, err := messages.NewAPReq(l.Seal(t), l.Ticket.Key, l.Authenticator)
	check(t, err)
	first, requestErr := request.Marshal()
	oid, oidErr := asn1.Marshal(gssapi.OIDKRB5.OID())
	wrapped, err := gssapi.NewInitiatorWrapToken([]byte(l.Layer), l.LayerKey)
	check(t, errors.Join(requestErr, oidErr, err))
	last, err := wrapped.Marshal()
	check(t, err)
	if l.Rotated {
		last = slices.Concat(last[:gssapi.HdrLen], wrapped.CheckSum, wrapped.Payload)
		last[7] = byte(len(wrapped.CheckSum))
	}
	return [][]byte{asn1tools.AddASNAppTag(slices.Concat(oid, []byte{1, 0}, first), 0), last}
}

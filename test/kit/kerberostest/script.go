package kerberostest

import (
	"os"
	"testing"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/flags"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// Outcomes of a login other than a user name.
const (
	Rejected = "(rejected)"
	Closed   = "(closed)" // without a response, so clients retry
)

// Rules are the principal-to-local rules that Script expects.
const Rules = `RULE:[1:$1@$0](.*@AD\.TEST)s/@.*///L, RULE:[2:$1-$2](svc-.*)s/(\w+)-(\w+)/$2_$10\$/U,RULE:[1:$1](dot.*)s/\./_/,` +
	`RULE:[1:$1](all.*)s/^.|\./_/g,RULE:[1:$1](twice)s/.*/x/g,RULE:[1:$1@$0](whole@.*),DEFAULT`

// Users are the outcomes of Rules, by principal.
var Users = map[string]string{
	"alice@" + Realm: "alice", "alice/host@" + Realm: "alice", "Bob@AD.TEST": "bob", "admİn@AD.TEST": "admi\u0307n", "svc/a@OTHER": "A_SVC0$",
	"dot.a.b@OTHER": "dot_a.b", "all.a.b@OTHER": "_ll_a_b", "twice@OTHER": "xx",
	"alice@OTHER": Rejected, "alice@ringlog.test": Rejected, "Bob@AD.TEST.OTHER": Rejected, "whole@" + Realm: Rejected, "a/b/c@" + Realm: Rejected,
}

func fromNow(minutes time.Duration) time.Time { return time.Now().UTC().Add(minutes * time.Minute) }

var changes = []struct {
	name, want string
	apply      func(*Login)
}{
	{"expired", Rejected, func(l *Login) { l.Ticket.EndTime = fromNow(-10) }},
	{"expired within the clock skew", "alice", func(l *Login) { l.Ticket.EndTime = fromNow(-1) }},
	{"postdated", Rejected, func(l *Login) { l.Ticket.StartTime = fromNow(10) }},
	{"marked invalid", Rejected, func(l *Login) { types.SetFlag(&l.Ticket.Flags, flags.Invalid) }},
	{"slow clock", Rejected, func(l *Login) { l.Authenticator.CTime = fromNow(-10) }},
	{"fast clock", Rejected, func(l *Login) { l.Authenticator.CTime = fromNow(10) }},
	{"other service in the keytab", Rejected, func(l *Login) { l.Service, l.ServiceKey = "HTTP/localhost", httpKey }},
	{"other service's ticket renamed", Rejected, func(l *Login) { l.ServiceKey = httpKey }},
	{"other service with the same key", "alice", func(l *Login) { l.Service = "HTTP/localhost" }},
	{"wrong key version", "alice", func(l *Login) { l.KeyVersion = 9 }},
	{"RC4 ticket", Rejected, func(l *Login) { l.ServiceKey = weakKey }},
	{"RC4 session key", Rejected, func(l *Login) { l.Ticket.Key, l.LayerKey = weakKey, weakKey }},
	{"other name in the authenticator", Rejected, func(l *Login) { l.Authenticator.CName.NameString = []string{"Alice"} }},
	{"other realm in the authenticator", Rejected, func(l *Login) { l.Ticket.CRealm = "AD.TEST" }},
	{"authenticator for another protocol", Rejected, func(l *Login) { l.Authenticator.Cksum.Checksum = []byte{1} }},
	{"ticket for another address", "alice", func(l *Login) { l.Ticket.CAddr = types.HostAddresses{{AddrType: 2, Address: []byte{192, 0, 2, 1}}} }},
	{"trust path that the KDC did not check", "alice", func(l *Login) {
		l.Ticket.CRealm, l.Authenticator.CRealm = "AD.TEST", "AD.TEST"
		l.Ticket.Transited.TRType, l.Ticket.Transited.Contents = 1, []byte("OTHER")
	}},
	{"subkey", "alice", func(l *Login) { l.Authenticator.SubKey, l.LayerKey = Key(7), Key(7) }},
	{"last message with a wrong key", Rejected, func(l *Login) { l.LayerKey = Key(7) }},
	{"last message rotated", "alice", func(l *Login) { l.Rotated = true }},
	{"encryption layer", Rejected, func(l *Login) { l.Layer = "\x04\x00\x10\x00" }},
	{"authorization id", "alice", func(l *Login) { l.Layer += "bob@" + Realm }},
	{"64 KiB of authorization data", "alice", func(l *Login) {
		l.Ticket.AuthorizationData = types.AuthorizationData{{ADType: 128, ADData: make([]byte, 64<<10)}}
	}},
}

// Script checks the outcomes that logIn returns. The server has Rules, and Keytab(t, 1) in the file keytab.
// unmapped is the outcome for a principal without a user name: Kafka closes the connection, Ringlog rejects the login.
func Script(t *testing.T, keytab, unmapped string, logIn func(messages [][]byte) string) {
	expect := func(name, want string, messages [][]byte) {
		if got := logIn(messages); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
	for principal, want := range Users {
		if want == Rejected {
			want = unmapped
		}
		expect(principal, want, NewLogin(t, principal).Messages(t))
	}
	for _, change := range changes {
		l := NewLogin(t, "alice@"+Realm)
		change.apply(l)
		expect(change.name, change.want, l.Messages(t))
	}
	withKey := func(version byte) [][]byte {
		l := NewLogin(t, "alice@"+Realm)
		l.ServiceKey, l.KeyVersion = Key(version), int(version)
		return l.Messages(t)
	}
	recorded := withKey(1)
	expect("first use", "alice", recorded)
	expect("replay", Rejected, recorded)
	expect("not Kerberos", Rejected, [][]byte{[]byte("text")})
	expect("new key before rotation", Rejected, withKey(2))
	check(t, os.WriteFile(keytab, []byte(Keytab(t, 1, 2)), 0o600))
	expect("new key after rotation", "alice", withKey(2))
	expect("old key after rotation", "alice", withKey(1))
	check(t, os.WriteFile(keytab, []byte(Keytab(t, 2)), 0o600))
	expect("removed key", Rejected, withKey(1))
	check(t, os.WriteFile(keytab, []byte(Keytab(t, 1)), 0o600))
}

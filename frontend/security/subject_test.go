package security

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"

	"ringlog/internal/auth/pemstore"
	"ringlog/meta"
)

func withSubject(t *testing.T, der string) *x509.Certificate {
	raw, err := hex.DecodeString(der)
	if err != nil {
		t.Fatal(err)
	}
	return &x509.Certificate{RawSubject: raw}
}

// testdata/Subjects.java printed the Java files, and the code of release 50a6603 the third.
func TestSubjectSpellings(t *testing.T) {
	for file, spelling := range map[string]func(subject) string{
		"java25":  func(s subject) string { return s.java },
		"java17":  func(s subject) string { return s.java17 },
		"50a6603": func(s subject) string { return s.legacy },
	} {
		text, err := os.ReadFile("testdata/subjects-" + file + ".txt")
		if err != nil || len(text) == 0 {
			t.Fatal(file, err)
		}
		for line := range strings.Lines(string(text)) {
			der, want, _ := strings.Cut(strings.TrimSuffix(line, "|\n"), " ")
			want, _ = url.PathUnescape(want)
			if got := spelling(subjectOf(withSubject(t, der))); got != want {
				t.Errorf("%s: got %q, want %q", file, got, want)
			}
		}
	}
}

// The spellings of device.
const (
	deviceJava   = "2.5.4.5=#130137,CN=admin"
	deviceLegacy = "SERIALNUMBER=7,CN=admin"
)

var device = certificateOf("CN=admin", "SERIAL=7")

// connectWith returns a session of a certificate on a port with ACLs.
func connectWith(t *testing.T, certificate *x509.Certificate, rules string, settings Settings, acls ...meta.ACL) (*testPort, *Session) {
	settings[authorizer] = standardAuthorizer
	p := openPort(t, "PLAINTEXT", settings)
	p.rules, _ = parseRules(rules)
	if len(acls) > 0 {
		p.alter(meta.AlterAccess{AddACLs: acls})
	}
	s, conn := p.connect()
	conn.certificate = certificate
	_ = s.Admit(false) // a rejected session is allowed nothing
	return p, s
}

func forUser(name string, acl meta.ACL) meta.ACL {
	acl.Principal = userPrefix + name
	return acl
}

func TestNamesOfACertificate(t *testing.T) {
	const (
		legacyRule = `RULE:SERIALNUMBER=.*,CN=(.*)/device-$1/`
		javaRule   = `RULE:2\.5\.4\.5=.*,CN=(.*)/device-$1/`
		anyCN      = `RULE:.*CN=([^,]*).*/$1/`
	)
	teletex := withSubject(t, "30123110300e060355040314074ac3bc7267656e")
	for _, row := range []struct {
		certificate      *x509.Certificate
		rules            string
		full, deniedOnly []string
	}{
		{device, "DEFAULT", []string{deviceJava, deviceLegacy}, nil},
		{certificateOf("CN=a=b"), "DEFAULT", []string{`CN=a\=b`, "CN=a=b"}, nil},
		{certificateOf("CN=a=b"), anyCN, []string{`a\=b`, "a=b"}, nil},
		{certificateOf("CN=a=b"), "RULE:CN=(.*)=(.*)/$1-$2/", []string{`a\-b`, "a-b"}, nil},
		{certificateOf("CN=a=b"), "RULE:CN=a=(.*)/$1/", []string{"b"}, nil},
		{certificateOf("CN=xCN=admin"), anyCN, []string{`xCN\=admin`}, []string{"admin"}},
		{certificateOf("CN=xN=admin"), `RULE:.*N=([^,]*).*/$1/`, []string{`xN\=admin`}, []string{"admin"}},
		{certificateOf("SERIAL=CN=admin", "CN=bob"), anyCN, []string{"bob"}, []string{"admin"}},
		{certificateOf("SERIAL=cn=admin", "CN=bob"), `RULE:.*[Cc][Nn]=([^,]*).*/$1/`, []string{"bob"}, []string{"admin"}},
		{certificateOf("CN=xOU=admins"), "RULE:.*OU=admins.*/admin/,DEFAULT", []string{`CN=xOU\=admins`}, []string{"admin"}},
		{certificateOf("CN=xOU=admins"), "RULE:.*OU=admins.*/admin/", nil, []string{"admin"}},
		{certificateOf("CN=xOU=admins"), "DEFAULT", []string{`CN=xOU\=admins`, "CN=xOU=admins"}, nil},
		{certificateOf("CN=x1.2.3=#0c0161"), `RULE:.*1\.2\.3=#0c0161/admin/`, nil, []string{"admin"}},
		{certificateOf("CN=admin", "SERIAL=C=7"), legacyRule + "," + anyCN, nil, []string{"admin", "device-admin"}},
		{certificateOf("CN=a", "SERIAL=C=7"), "RULE:SERIALNUMBER=.*//,DEFAULT", nil, []string{"2.5.4.5=#1303433d37,CN=a"}},
		{device, legacyRule, []string{"device-admin"}, nil},
		{device, javaRule, []string{"device-admin"}, nil},
		{device, legacyRule + ",DEFAULT", []string{"device-admin", deviceJava}, nil},
		{device, javaRule + ",DEFAULT", []string{"device-admin", deviceLegacy}, nil},
		{device, legacyRule + "," + anyCN, []string{"device-admin"}, []string{"admin"}},
		{device, javaRule + "," + anyCN, []string{"device-admin"}, []string{"admin"}},
		{device, `RULE:[0-9.]+=#.*,CN=(.*)/$1/,` + legacyRule, []string{"device-admin"}, []string{"admin"}},
		{device, "RULE:SERIALNUMBER=.*//,DEFAULT", nil, []string{deviceJava, deviceLegacy}},
		{teletex, "DEFAULT", []string{"CN=JÃ¼rgen"}, []string{"CN=Jürgen"}},
	} {
		allowed, denied := allow(meta.OpRead, meta.ACLTopic, "t"), deny(meta.OpRead, meta.ACLTopic, "t")
		reads := func(settings Settings, acls ...meta.ACL) bool {
			_, s := connectWith(t, row.certificate, row.rules, settings, acls...)
			return s.Allows(meta.OpRead, meta.ACLTopic, "t")
		}
		for i, name := range append(row.full, row.deniedOnly...) {
			want := i < len(row.full)
			if reads(Settings{}, forUser(name, allowed)) != want || reads(Settings{superUsers: userPrefix + name}) != want {
				t.Errorf("%s: an Allow ACL and super.users for %s must give access: %t", row.rules, name, want)
			}
			for _, other := range append(row.full, "*") {
				if reads(Settings{}, forUser(other, allowed), forUser(name, denied)) {
					t.Errorf("%s: Allow for %s overrides Deny for %s", row.rules, other, name)
				}
			}
		}
	}
}

func TestQuotaInEitherSpelling(t *testing.T) {
	for _, names := range [][2]string{{deviceJava, deviceLegacy}, {deviceLegacy, deviceJava}} {
		p, s := connectWith(t, device, "DEFAULT", Settings{})
		for i, entity := range []meta.QuotaEntity{{User: meta.QuotaDefault}, {User: names[0]}, {User: names[1], ClientID: "c"}} {
			p.alter(meta.AlterAccess{Quotas: []meta.Quota{{QuotaEntity: entity, Key: ProduceRate, Value: float64(i + 1)}}})
			if got := s.quota(ProduceRate, "c"); got.Value != float64(i+1) || i > 0 && got.QuotaEntity != entity {
				t.Errorf("got %+v, want the quota of %+v", got, entity)
			}
		}
	}
}

func TestAdminPortKnowsEitherSpelling(t *testing.T) {
	for _, name := range []string{deviceJava, deviceLegacy} {
		p, _ := connectWith(t, device, "DEFAULT", Settings{allowEveryone: "true"})
		request := httptest.NewRequest("GET", "/metrics", nil)
		request.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{device}}}
		p.alter(meta.AlterAccess{AddACLs: []meta.ACL{forUser("*", allow(meta.OpDescribe, meta.ACLTopic, "t"))}})
		before := p.sessionFrom(request.RemoteAddr).admitHTTP(request)
		p.alter(meta.AlterAccess{AddACLs: []meta.ACL{forUser(name, deny(meta.OpDescribe, meta.ACLTopic, "t"))}})
		if after := p.sessionFrom(request.RemoteAddr).admitHTTP(request); before != 200 || after != 403 {
			t.Errorf("%s: status %d before the Deny ACL and %d after it", name, before, after)
		}
	}
}

func TestPeerPrincipalsInEitherSpelling(t *testing.T) {
	r := newRenewal(t)
	r.issue("broker", r.ca, func(c *x509.Certificate) { c.RawSubject = device.RawSubject })
	for listed, want := range map[string]bool{deviceJava: true, userPrefix + deviceLegacy: true, "CN=admin": false} {
		settings := Settings{pemstore.Keystore: r.path("broker"), pemstore.Truststore: r.path("trust"), peerPrincipals: listed}
		if _, err := settings.PeerTLS(new(Authority), slog.New(slog.DiscardHandler), "localhost", "PEER"); (err == nil) != want {
			t.Errorf("%s: %v", listed, err)
		}
	}
}

// Java names this certificate "CN=bob", so it must not get past a rule for bob under another name.
func TestSubjectThatIsNoTextIdentifiesNobody(t *testing.T) {
	const generalStringCN = "300e310c300a06035504031b03626f62"
	r := newRenewal(t)
	r.issue("bob", r.ca, func(c *x509.Certificate) { c.RawSubject = withSubject(t, generalStringCN).RawSubject })
	settings := Settings{pemstore.Keystore: r.path("bob"), pemstore.Truststore: r.path("trust"), peerPrincipals: "CN=#1b03626f62"}
	if _, err := settings.PeerTLS(new(Authority), slog.New(slog.DiscardHandler), "localhost", "PEER"); err == nil || !strings.Contains(err.Error(), "unsupported type") {
		t.Errorf("as a peer: %v", err)
	}
	pair, err := tls.LoadX509KeyPair(r.path("bob"), r.path("bob"))
	if err != nil {
		t.Fatal(err)
	}
	for _, rules := range []string{"DEFAULT", "RULE:.*/guest/"} {
		if _, s := connectWith(t, pair.Leaf, rules, Settings{}); s.Principal() != "" {
			t.Errorf("%s: admitted as %s", rules, s.Principal())
		}
	}
}

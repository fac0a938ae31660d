package security

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xdg-go/scram"

	"ringlog/frontend"
	"ringlog/meta"
)

const aliceByPlain = "\x00alice\x00" + secret

func passwordSettings() Settings {
	return Settings{saslMechanisms: "PLAIN,SCRAM-SHA-256", jaasConfig: `M required username="x" user_alice="` + secret + `" user_blank="";`}
}

func TestOnlyTheHandshakeIsAdmittedBeforeLogin(t *testing.T) {
	p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
	s, conn := p.connect()
	expect := func(label string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", label, got, want)
		}
	}
	expect("request", s.Admit(false), ErrUnauthenticated)
	expect("handshake", s.Admit(true), nil)
	conn.pending = 100
	expect("handshake behind many unread responses", s.Admit(true), ErrUnauthenticated)
	conn.pending = 0
	_, _, err := s.Step(t.Context(), []byte(aliceByPlain))
	expect("message without a mechanism", err, ErrState)
	expect("disabled mechanism", s.Begin("SCRAM-SHA-512"), ErrMechanism)
	if log := p.audited(); !strings.Contains(log, "authentication_failed") {
		t.Errorf("a disabled mechanism was not audited: %s", log)
	}
	_, err = p.login(s, "SCRAM-SHA-256", "n,,n=alice,r=abc")
	expect("first SCRAM message", err, nil)
	expect("request before the proof", s.Admit(false), ErrUnauthenticated)
	expect("another mechanism during the exchange", s.Begin("PLAIN"), ErrState)

	s, _ = openPort(t, "PLAINTEXT", nil).connect()
	expect("SASL on a listener without it", s.Begin("PLAIN"), ErrState)
}

func TestConnectionsWithoutALoginAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
		_, silent := p.connect()
		s, authenticated := p.connect()
		if _, err := p.login(s, "PLAIN", aliceByPlain); err != nil {
			t.Fatal(err)
		}
		s, gone := p.connect()
		s.Closed(io.EOF)
		s, failed := p.connect()
		_, _ = p.login(s, "PLAIN", "malformed")
		if advance(2 * time.Second); failed.closeReason() == nil || silent.closeReason() != nil {
			t.Errorf("after 2 s: failed login %v, silent client %v", failed.closeReason(), silent.closeReason())
		}
		if advance(8 * time.Second); silent.closeReason() == nil || authenticated.closeReason() != nil || gone.closeReason() != nil {
			t.Errorf("after 10 s: silent client %v, authenticated %v, disconnected %v", silent.closeReason(), authenticated.closeReason(), gone.closeReason())
		}
	})
}

func TestFailedLoginsLookAlikeAndAreFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
		for label, message := range map[string]string{
			"wrong password":        "\x00alice\x00guess",
			"unknown user":          "\x00nobody\x00" + secret,
			"no user":               "\x00\x00" + secret,
			"overlong user":         "\x00" + strings.Repeat("u", 2000) + "\x00" + secret,
			"unknown, no password":  "\x00nobody\x00",
			"empty stored password": "\x00blank\x00",
			"other JAAS option":     "\x00username\x00x",
			"impersonation":         "admin" + aliceByPlain,
			"too few fields":        "alice",
			"too many fields":       aliceByPlain + "\x00",
		} {
			for _, again := range []bool{false, true} {
				s, _ := p.connect()
				if again {
					s, _ = p.connectAs("alice")
				}
				began := time.Now()
				if _, err := p.login(s, "PLAIN", message); err == nil || err.Error() != ErrAuthentication.Error() || time.Since(began) != 100*time.Millisecond {
					t.Errorf("%s: %v after %v", label, err, time.Since(began))
				}
				if _, _, err := s.Step(t.Context(), []byte(aliceByPlain)); err == nil || s.Begin("PLAIN") == nil || s.Admit(true) == nil || s.Admit(false) == nil {
					t.Errorf("%s, re-authentication %t: the connection is still usable", label, again)
				}
				s.Closed(ErrUnauthenticated)
				if log := p.audited(); strings.Count(log, "authentication_failed") != 1 || strings.Contains(log, secret) {
					t.Errorf("%s: audit log: %s", label, log)
				}
			}
		}
	})
}

func TestDisconnectsWithoutALoginAreAudited(t *testing.T) {
	p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
	for reason, want := range map[error]bool{frontend.ErrHandshake: true, ErrUnauthenticated: true, io.EOF: false} {
		s, _ := p.connect()
		if s.Closed(reason); strings.Contains(p.audited(), "authentication_failed") != want {
			t.Errorf("%v: want audited %t", reason, want)
		}
	}
}

func TestSessionEndsAtTheShortestLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := passwordSettings()
		settings[reauthMillis], settings["listener.name.test.plain."+reauthMillis] = "3600000", "60000"
		p := openPort(t, "SASL_PLAINTEXT", settings)
		s, _ := p.connect()
		for range 2 {
			if lifetime, err := p.login(s, "PLAIN", aliceByPlain); err != nil || lifetime != time.Minute {
				t.Fatalf("lifetime %v: %v", lifetime, err)
			}
			if advance(time.Minute - time.Millisecond); s.Admit(false) != nil {
				t.Error("the session ended early")
			}
			if advance(time.Millisecond); s.Admit(false) == nil {
				t.Error("the session did not end")
			}
		}
	})
}

func TestSCRAMRejectsAnotherAuthorizationID(t *testing.T) {
	p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
	p.FailureDelay = 0
	p.addUser("bob", "salt", 4096)
	for actAs, want := range map[string]string{"": "User:bob", "bob": "User:bob", "admin": ""} {
		client, _ := scram.SHA256.NewClient("bob", secret, actAs)
		s, _ := p.connect()
		conversation, err := client.NewConversation(), s.Begin("SCRAM-SHA-256")
		var challenge []byte
		for i := 0; i < 2 && err == nil; i++ {
			message, _ := conversation.Step(string(challenge))
			challenge, _, err = s.Step(t.Context(), []byte(message))
		}
		if s.principal() != want {
			t.Errorf("as %q: principal %q: %v", actAs, s.principal(), err)
		}
	}
}

// scramProof follows RFC 5802 for SHA-256 with 4096 iterations.
func scramProof(password, salt, authMessage string) string {
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	salted, _ := pbkdf2.Key(sha256.New, password, []byte(salt), 4096, sha256.Size)
	key := sign(salted, "Client Key")
	stored := sha256.Sum256(key)
	subtle.XORBytes(key, key, sign(stored[:], authMessage))
	return base64.StdEncoding.EncodeToString(key)
}

func TestSCRAMOfOldLibrdkafka(t *testing.T) {
	p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
	p.FailureDelay = 0
	p.addUser("bob", "salt", 4096)
	for _, row := range []struct {
		label, header, repeated, password, trailer string
		want                                       bool
	}{
		{"repeated nonce", "n,,", "abc", secret, "", true},
		{"wrong password", "n,,", "abc", "guess", "", false},
		{"another nonce", "n,,", "xyz", secret, "", false},
		{"invalid base64", "n,,", "abc", secret, "!", false},
		{"authorization id", "n,a=admin,", "abc", secret, "", false},
	} {
		s, _ := p.connect()
		first := row.header + "n=bob,r=abc"
		_ = s.Begin("SCRAM-SHA-256")
		challenge, _, _ := s.Step(t.Context(), []byte(first))
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(challenge), "r="), ",")
		final := "c=biws,r=" + row.repeated + nonce
		proof := scramProof(row.password, "salt", strings.TrimPrefix(first, "n,,")+","+string(challenge)+","+final)
		if _, _, err := s.Step(t.Context(), []byte(final+",p="+proof+row.trailer)); (s.Admit(false) == nil) != row.want {
			t.Errorf("%s: %v", row.label, err)
		}
	}
}

func TestUnknownUsersGetAPlausibleChallenge(t *testing.T) {
	saltOf := func(p *testPort, user string) string {
		s, _ := p.connect()
		_ = s.Begin("SCRAM-SHA-256")
		challenge, _, err := s.Step(t.Context(), []byte("n,,n="+user+",r=abc"))
		match := regexp.MustCompile(`,s=(.*),i=5000$`).FindSubmatch(challenge)
		if match == nil {
			t.Fatalf("challenge %q: %v", challenge, err)
		}
		salt, _ := base64.StdEncoding.DecodeString(string(match[1]))
		return string(salt)
	}
	p, other := openPort(t, "SASL_PLAINTEXT", nil), openPort(t, "SASL_PLAINTEXT", nil)
	p.addUser("bob", "a1b2c3d4e5f6g7h8", 5000)
	other.addUser("bob", "z1b2c3d4e5f6g7h8", 5000)
	salt := saltOf(p, "nobody")
	if !regexp.MustCompile(`^[0-9a-z]{16}$`).MatchString(salt) || saltOf(p, "nobody") != salt {
		t.Errorf("salt %q must be stable and look like the stored one", salt)
	}
	if saltOf(p, "somebody") == salt || saltOf(other, "nobody") == salt {
		t.Error("the salt must depend on the user and on a secret of the cluster")
	}
}

func TestWeakCredentialsAreRejected(t *testing.T) {
	some, long := []byte("x"), make([]byte, 1025)
	errOf := func(_ meta.Credential, err error) error { return err }
	for label, err := range map[string]error{
		"unknown mechanism":   errOf(NewCredential("u", 3, 4096, some, some)),
		"no user":             errOf(NewCredential("", 1, 4096, some, some)),
		"no salt":             errOf(NewCredential("u", 1, 4096, nil, some)),
		"no password":         errOf(NewCredential("u", 1, 4096, some, nil)),
		"long user":           errOf(NewCredential(string(long), 1, 4096, some, some)),
		"long salt":           errOf(NewCredential("u", 1, 4096, long, some)),
		"too few iterations":  errOf(NewCredential("u", 1, 4095, some, some)),
		"too many iterations": errOf(NewCredential("u", 1, 16385, some, some)),
	} {
		if err == nil {
			t.Errorf("%s: accepted", label)
		}
	}
	command, err := Settings{bootstrapUser: "admin:" + secret}.BootstrapUser()
	if err != nil || len(command.Credentials) != 2 || command.Credentials[0].Salt == command.Credentials[1].Salt {
		t.Errorf("the first user needs two credentials with random salts: %v", err)
	}
}

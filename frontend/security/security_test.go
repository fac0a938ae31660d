package security

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"ringlog/meta"
)

func aliceWith(t testing.TB, command meta.AlterAccess) *Session {
	image, _, _, _ := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
	image, _, _, applyErr := meta.Apply(image, 2, command)
	settings := Settings{authorizer: standardAuthorizer, saslMechanisms: "OAUTHBEARER", oauthKeys: "file:", oauthIssuer: "i", oauthAudience: "a"}
	a, _ := settings.NewAuthority()
	a.Image = func() *meta.Image { return image }
	l, err := settings.NewListener(a, slog.Default(), "SASL_PLAINTEXT", "TEST")
	if err = errors.Join(applyErr, err); err != nil {
		t.Fatal(err)
	}
	s := l.sessionFrom("192.0.2.1:1")
	s.identity.Store(&identity{principal: "User:alice"})
	return s
}

func TestACLSemantics(t *testing.T) {
	acl := func(pattern, user, host string, deny bool) meta.ACL {
		name, prefixed := strings.CutSuffix(pattern, "...")
		return meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: name, Prefixed: prefixed}, Principal: userPrefix + user, Host: host, Operation: meta.OpRead, Deny: deny}
	}
	s := aliceWith(t, meta.AlterAccess{AddACLs: []meta.ACL{
		acl("a...", "alice", "*", false), acl("ab", "*", "*", true), acl("near", "*", "192.0.2.0/24", false), acl("far", "alice", "192.0.2.2", false), acl("bob", "bob", "*", false),
	}})
	for _, open := range []bool{false, true} {
		s.listener.authority.allowByDefault = open
		for topic, want := range map[string]bool{"a": true, "abc": true, "ab": false, "near": true, "far": false, "bob": false, "other": open} {
			if got := s.Allows(meta.OpRead, meta.ACLTopic, topic); got != want {
				t.Errorf("read %s, default %t: got %t", topic, open, got)
			}
		}
	}
	if !s.Allows(meta.OpDescribe, meta.ACLTopic, "ab") || s.Allows(meta.OpWrite, meta.ACLTopic, "a") {
		t.Error("Read must imply Describe only, and only when it allows")
	}
	if s.CheckTopic(meta.OpRead, meta.TopicID{1}, "a") != nil || s.CheckTopic(meta.OpWrite, meta.TopicID{1}, "a") == nil || s.CheckTopic(meta.OpRead, meta.TopicID{2}, "ab") == nil {
		t.Error("a cached grant must cover one operation on one topic")
	}
	if n := testing.AllocsPerRun(10, func() { _ = s.Check(meta.OpRead, meta.ACLTopic, "abc") }); n > 0 {
		t.Errorf("%v allocations per check", n)
	}
}

func TestExpiredSessionMayOnlyReauthenticate(t *testing.T) {
	s := aliceWith(t, meta.AlterAccess{})
	s.identity.Store(&identity{principal: "User:alice", expires: time.Unix(1, 0)})
	if request, handshake := s.Admit(false), s.Admit(true); request == nil || handshake != nil {
		t.Errorf("request: %v, handshake: %v", request, handshake)
	}
}

func TestQuotaPrecedenceAndRate(t *testing.T) {
	s := aliceWith(t, meta.AlterAccess{Quotas: []meta.Quota{
		{QuotaEntity: meta.QuotaEntity{ClientID: "app"}, Key: FetchRate, Value: 1},
		{QuotaEntity: meta.QuotaEntity{User: meta.QuotaDefault}, Key: FetchRate, Value: 1000},
	}})
	quota, now := s.quota(FetchRate, "app"), time.Unix(0, 0)
	for range 100 {
		pause, _ := s.listener.authority.buckets.charge(quota, 500, anyDebt, now)
		now = now.Add(max(pause, 0))
	}
	if quota.QuotaEntity != (meta.QuotaEntity{User: "alice"}) || now.UnixMilli() != 49_750 {
		t.Errorf("%+v: 50,000 bytes took %d ms", quota, now.UnixMilli())
	}
}

func TestProofOfRFC7677(t *testing.T) {
	const nonce = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	salt := meta.Secret("\x5b\x6d\x99\x68\x9d\x12\x35\x8e\xec\xa0\x4b\x14\x12\x36\xfa\x81")
	for _, password := range []string{"pencil", "pen"} {
		c, _ := withPassword(meta.Credential{User: "user", Mechanism: scramSHA256, Iterations: 4096, Salt: salt}, password)
		result, err := verifyRepeatedNonce(c, "n,,n=user,r=rOprNGfwEbeRWgbNEkqO", nonce+",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
			"c=biws,"+nonce+",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
		if result.done != (password == "pencil") || strings.Count(fmt.Sprint(c), "[hidden]") != 3 {
			t.Errorf("%s: %v, %v", password, err, c)
		}
	}
}

func FuzzSASL(f *testing.F) {
	f.Add("n,,n=alice,r=abc", "c=biws,r=abcNONCE,p=AAAA")
	f.Add("\x00alice\x00", "")
	f.Add("n,a=alice,\x01auth=Bearer eyJhbGciOiJSUzI1NiJ9.e30.AAAA\x01\x01", "\x01")
	s := aliceWith(f, meta.AlterAccess{})
	f.Fuzz(func(t *testing.T, first, second string) {
		for _, next := range []exchange{s.plain, s.scram(scramSHA256), s.listener.tokens.exchange} {
			result, err := next(t.Context(), first)
			if err == nil && !result.done {
				nonce, _, _ := strings.Cut(strings.TrimPrefix(result.response, "r="), ",")
				_, err = next(t.Context(), strings.Replace(second, "NONCE", nonce, 1))
			}
			if err == nil {
				t.Fatal("authenticated without a credential")
			}
		}
	})
}

func BenchmarkCheckAmongTenThousandACLs(b *testing.B) {
	acls := []meta.ACL{{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: "team42", Prefixed: true}, Principal: "User:alice", Host: "*", Operation: meta.OpWrite}}
	for i := range 9999 {
		acl := acls[0]
		acl.Name, acl.Principal = fmt.Sprint("team", i/100), fmt.Sprint(userPrefix, i%100)
		acls = append(acls, acl)
	}
	s := aliceWith(b, meta.AlterAccess{AddACLs: acls})
	b.Run("search", func(b *testing.B) {
		for b.Loop() && s.Check(meta.OpWrite, meta.ACLTopic, "team42.orders") == nil {
		}
	})
	b.Run("cached", func(b *testing.B) {
		for b.Loop() && s.CheckTopic(meta.OpWrite, meta.TopicID{1}, "team42.orders") == nil {
		}
	})
}

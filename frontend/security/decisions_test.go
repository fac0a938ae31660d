package security

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

const topic, group, cluster = meta.ACLTopic, meta.ACLGroup, meta.ACLCluster

func enforcingPort(t *testing.T, acls ...meta.ACL) *testPort {
	p := openPort(t, "PLAINTEXT", Settings{authorizer: standardAuthorizer, superUsers: "User:admin"})
	p.alter(meta.AlterAccess{AddACLs: acls})
	return p
}

func aliceUnder(t *testing.T, acls ...meta.ACL) *Session {
	s, _ := enforcingPort(t, acls...).connectAs("alice")
	return s
}

func TestImpliedOperations(t *testing.T) {
	implied := map[meta.Operation]meta.Operation{
		meta.OpRead: meta.OpDescribe, meta.OpWrite: meta.OpDescribe, meta.OpDelete: meta.OpDescribe, meta.OpAlter: meta.OpDescribe,
		meta.OpAlterConfigs: meta.OpDescribeConfigs,
	}
	for named := meta.OpAll; named <= meta.OpIdempotentWrite; named++ {
		allowed, denied := aliceUnder(t, allow(named, topic, "t")), aliceUnder(t, allow(meta.OpAll, topic, "*"), deny(named, topic, "t"))
		for op := meta.OpRead; op <= meta.OpIdempotentWrite; op++ {
			covered := named == op || named == meta.OpAll
			if got := allowed.Allows(op, topic, "t"); got != (covered || implied[named] == op) || allowed.Allows(op, group, "t") {
				t.Errorf("allow %v: %v is %t, or applies to a group", named, op, got)
			}
			if got := denied.Allows(op, topic, "t"); got == covered {
				t.Errorf("deny %v: %v is %t", named, op, got)
			}
		}
	}
}

func TestDenyOverridesAllowInEveryPattern(t *testing.T) {
	patterns := []string{"orders", "*", "or...", "orders..."}
	for _, allowed := range patterns {
		if !aliceUnder(t, allow(meta.OpRead, topic, allowed)).Allows(meta.OpRead, topic, "orders") {
			t.Errorf("%s does not allow", allowed)
		}
		for _, denied := range patterns {
			if aliceUnder(t, allow(meta.OpRead, topic, allowed), deny(meta.OpRead, topic, denied)).Allows(meta.OpRead, topic, "orders") {
				t.Errorf("allow %s overrides deny %s", allowed, denied)
			}
		}
	}
}

func TestWhoAnACLAppliesTo(t *testing.T) {
	everyone := allow(meta.OpRead, topic, "t")
	everyone.Principal = "User:*"
	p := enforcingPort(t, everyone, deny(meta.OpAll, topic, "*"))
	for user, want := range map[string]bool{"alice": false, "bob": true, "admin": true} {
		if s, _ := p.connectAs(user); s.Allows(meta.OpRead, topic, "t") != want || s.Allows(meta.OpWrite, topic, "t") != (user == "admin") {
			t.Errorf("wrong rights for %s", user)
		}
	}
	if s, _ := p.connect(); s.Allows(meta.OpRead, topic, "t") {
		t.Error("User:* includes a connection without a principal")
	}
	for _, row := range []struct {
		host, client string
		want         bool
	}{
		{"192.0.2.1", "192.0.2.1:1", true}, {"192.0.2.1", "192.0.2.2:1", false},
		{"192.0.2.0/25", "192.0.2.127:1", true}, {"192.0.2.0/25", "192.0.2.128:1", false},
		{"192.0.2.1", "[::ffff:192.0.2.1]:1", true}, {"::ffff:192.0.2.1", "192.0.2.1:1", true}, {"fe80::1", "[fe80::1%eth0]:1", true},
	} {
		everyone.Host = row.host
		if s, _ := enforcingPort(t, everyone).connectFrom(row.client); s.Admit(false) != nil || s.Allows(meta.OpRead, topic, "t") != row.want {
			t.Errorf("host %s, client %s: want %t", row.host, row.client, row.want)
		}
	}
}

func TestCachedGrantsAreExactAndRevocable(t *testing.T) {
	read := allow(meta.OpRead, topic, "mine")
	p := enforcingPort(t, read)
	s, _ := p.connectAs("alice")
	if err := s.CheckTopic(meta.OpRead, meta.TopicID{1}, "mine"); err != nil {
		t.Fatal(err)
	}
	for i := range 512 { // each twice, and enough to share any cache slot
		if s.CheckTopic(meta.OpRead, meta.TopicID{0: 2, 15: byte(i)}, "other") == nil {
			t.Fatal("another topic is allowed")
		}
	}
	if p.alter(meta.AlterAccess{RemoveACLs: []meta.ACL{read}}); s.CheckTopic(meta.OpRead, meta.TopicID{1}, "mine") == nil {
		t.Error("a revoked grant is still used")
	}
}

func TestIdempotentProducerNeedsWriteOnSomeTopic(t *testing.T) {
	const write = meta.OpWrite
	for _, row := range []struct {
		acls []meta.ACL
		want error
	}{
		{nil, ErrClusterDenied},
		{[]meta.ACL{allow(meta.OpRead, topic, "*"), allow(write, meta.ACLTransactionalID, "*")}, ErrClusterDenied},
		{[]meta.ACL{allow(write, topic, "t"), deny(write, topic, "*")}, ErrClusterDenied},
		{[]meta.ACL{allow(write, topic, "tt..."), deny(write, topic, "t...")}, ErrClusterDenied},
		{[]meta.ACL{allow(write, topic, "t")}, nil},
		{[]meta.ACL{allow(write, topic, "t..."), deny(write, topic, "t")}, nil},
		{[]meta.ACL{allow(meta.OpIdempotentWrite, cluster, meta.ClusterResourceName)}, nil},
	} {
		if err := aliceUnder(t, row.acls...).CheckProducer(""); !errors.Is(err, row.want) {
			t.Errorf("%+v: %v", row.acls, err)
		}
	}
}

func TestDecisionsAreAudited(t *testing.T) {
	p := enforcingPort(t, allow(meta.OpAll, topic, "t"), allow(meta.OpCreate, cluster, meta.ClusterResourceName))
	s, _ := p.connectAs("alice")
	expect := func(got, want error, entry ...string) {
		t.Helper()
		log := p.audited()
		if !errors.Is(got, want) || (log == "") != (entry == nil) || slices.ContainsFunc(entry, func(part string) bool { return !strings.Contains(log, part) }) {
			t.Errorf("got %v and %q, want %v and %q", got, log, want, entry)
		}
	}
	expect(s.Check(meta.OpRead, topic, "t"), nil)
	expect(s.Check(meta.OpRead, group, "g"), ErrGroupDenied, "denied", "User:alice", "192.0.2.1", "Read Group:g")
	for _, op := range []meta.Operation{meta.OpCreate, meta.OpDelete, meta.OpAlter, meta.OpAlterConfigs} {
		expect(s.Check(op, topic, "t"), nil, "authorized", op.String())
	}
	expect(s.CheckCreate("any"), nil, "authorized", "Create Topic:any")
	expect(s.CheckSubscription("g", []string{"t"}), ErrGroupDenied, "denied")
	transactional := make([]byte, 61)
	transactional[22] = 0x10
	expect(s.CheckBatch("", transactional), ErrTransactionalDenied, "denied", "TransactionalId")
	s.AuditChange(meta.AlterAccess{
		AddACLs: []meta.ACL{allow(meta.OpRead, topic, "t")}, RemoveACLs: []meta.ACL{allow(meta.OpRead, topic, "t")},
		Credentials: []meta.Credential{{User: "bob", Mechanism: scramSHA256}}, Quotas: []meta.Quota{{Key: FetchRate}},
	})
	expect(nil, nil, "create ACL", "delete ACL", "delete SCRAM-SHA-256 credential of bob", FetchRate)
}

func TestAuditLogIsBoundedButKeepsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := enforcingPort(t, allow(meta.OpDelete, topic, "t"))
		s, _ := p.connectAs("alice")
		for range 130 {
			_ = s.Check(meta.OpRead, group, strings.Repeat("g", 30_000))
		}
		if log := p.audited(); strings.Count(log, "\n") != 100 || len(log) > 100*2000 {
			t.Errorf("%d entries of %d bytes in one second", strings.Count(log, "\n"), len(log))
		}
		if _ = s.Check(meta.OpDelete, topic, "t"); !strings.Contains(p.audited(), "dropped=30") {
			t.Error("a deletion during the flood was not logged with the number of dropped entries")
		}
		advance(time.Second)
		if _ = s.Check(meta.OpRead, group, "g"); !strings.Contains(p.audited(), "denied") {
			t.Error("denials are not logged again")
		}
	})
}

func TestACLsQuotasAndAuditingEachNeedSupervision(t *testing.T) {
	for _, feature := range []string{"none", "ACLs", "quotas", "auditing"} {
		p := openPort(t, "PLAINTEXT", nil)
		if feature == "ACLs" {
			p = enforcingPort(t)
		}
		if feature == "quotas" {
			p.limit(meta.QuotaEntity{User: "bob"}, FetchRate, 1)
		}
		if feature != "auditing" {
			p.authority.Audit = nil
		}
		if s, _ := p.connect(); s.Supervised() != (feature != "none") {
			t.Errorf("%s: supervised %t", feature, s.Supervised())
		}
	}
}

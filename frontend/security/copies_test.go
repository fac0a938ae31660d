package security

import (
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"ringlog/group/share"
	"ringlog/meta"
)

func TestCheckCopyAgreesWithEveryClient(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	for range 1000 {
		var acls []meta.ACL
		for range random.IntN(7) {
			acl := allow(meta.OpAll+meta.Operation(random.IntN(3)), topic, pick("jobs", "dlq.jobs", "*", "j...", "dlq..."))
			acl.Principal, acl.Deny = userPrefix+pick("alice", "bob", "admin", "*"), random.IntN(4) == 0
			acl.Host = pick("*", "*", "10.0.0.1/30", "10.0.0.0/31", "10.0.0.2", "0.0.0.0/0", "::1")
			acls = append(acls, acl)
		}
		s := aliceUnder(t, acls...)
		authority, leaks := s.listener.authority, false
		authority.allowByDefault = random.IntN(2) == 0
		for _, user := range []string{"alice", "bob", "admin", "carol"} {
			s.identity.Store(&identity{principal: userPrefix + user})
			for _, address := range []string{"10.0.0.0", "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.9", "::1", "::9"} {
				s.address = netip.MustParseAddr(address)
				leaks = leaks || s.Allows(meta.OpRead, topic, "dlq.jobs") && !s.Allows(meta.OpRead, topic, "jobs")
			}
		}
		if err := authority.checkCopy("jobs", "dlq.jobs"); (err != nil) != leaks {
			t.Fatalf("%+v, open by default %t: %v", acls, authority.allowByDefault, err)
		}
	}
}

func TestCheckCopyCountsADenyInAnotherSpelling(t *testing.T) {
	reader, legacy := readACL("*", "2.5.4.5=#130137,CN=pump", false), "SERIALNUMBER=7,CN=pump"
	for denial, leaks := range map[meta.ACL]bool{readACL("jobs", legacy, true): true, readACL("*", legacy, true): false, readACL("jobs", "CN=other,O=a b", true): false} {
		if err := aliceUnder(t, reader, denial).listener.authority.checkCopy("jobs", "dlq.jobs"); (err != nil) != leaks {
			t.Errorf("%+v: %v", denial, err)
		}
	}
}

func TestCheckCopyCountsWithdrawnAccess(t *testing.T) {
	s := aliceWith(t, meta.AlterAccess{AddACLs: []meta.ACL{readACL("*", "alice", false)}})
	withdraw(t, s, meta.AlterAccess{AddACLs: []meta.ACL{readACL("jobs", "alice", true)}})
	if s.listener.authority.checkCopy("jobs", "dlq.jobs") == nil {
		t.Error("alice would get copies")
	}
}

func TestCheckCopyFindsTheRestOfAWiderNetwork(t *testing.T) {
	source, target := readACL("jobs", "alice", false), readACL("dlq.jobs", "alice", false)
	source.Host, target.Host = "10.0.0.0/24", "10.0.0.0/16"
	if aliceUnder(t, source, target).listener.authority.checkCopy("jobs", "dlq.jobs") == nil {
		t.Error("alice would get copies at 10.0.1.0")
	}
}

func TestCheckCopyCountsEveryMappedNameOfACertificate(t *testing.T) {
	const rule = `RULE:SERIALNUMBER=.*,CN=(.*)/device-$1/,`
	for _, row := range []struct{ rules, allowed, denied string }{
		{rule + "DEFAULT", deviceJava, "device-admin"},
		{rule + "DEFAULT", "device-admin", deviceJava},
		{rule + `RULE:.*CN=([^,]*).*/$1/`, "device-admin", "admin"},
	} {
		p, s := connectWith(t, device, row.rules, Settings{"listener.name.test." + mappingRules: row.rules}, readACL("*", row.allowed, false), readACL("jobs", row.denied, true))
		if s.Allows(meta.OpRead, topic, "jobs") || !s.Allows(meta.OpRead, topic, "dlq.jobs") {
			t.Fatalf("%+v: the certificate must read only the letters", row)
		}
		if p.authority.checkCopy("jobs", "dlq.jobs") == nil {
			t.Errorf("%+v: the certificate would get copies", row)
		}
		p.alter(meta.AlterAccess{AddACLs: []meta.ACL{readACL("dlq.jobs", row.denied, true)}})
		if err := p.authority.checkCopy("jobs", "dlq.jobs"); err != nil {
			t.Errorf("%+v, denied on both topics: %v", row, err)
		}
	}
}

func TestCheckCopyNeedsKnownACLs(t *testing.T) {
	if a := (&Authority{enforcing: true, Image: UnknownAccess}); !errors.Is(a.checkCopy("jobs", "dlq.jobs"), share.ErrReadersUnknown) {
		t.Error("unknown ACLs decide about copies")
	}
}

func TestCheckCopyCountsTheTextOfAHexadecimalValue(t *testing.T) {
	const numericCN = "\x30\x0c\x31\x0a\x30\x08\x06\x03\x55\x04\x03\x12\x017"
	name := subjectOf(&x509.Certificate{RawSubject: []byte(numericCN)})
	rules, _ := parseRules("DEFAULT")
	s := aliceUnder(t, readACL("*", name.java, false), readACL("jobs", name.legacy, true))
	if s.identity.Store(identityOf(rules, name)); s.Allows(meta.OpRead, topic, "jobs") || !s.Allows(meta.OpRead, topic, "dlq.jobs") {
		t.Fatalf("%+v must read only the letters", name)
	}
	if s.listener.authority.checkCopy("jobs", "dlq.jobs") == nil {
		t.Errorf("%+v would get copies", name)
	}
}

func TestRecordedSourcesRestrictOnlyReading(t *testing.T) {
	p, letters := enforcingPort(t, allow(meta.OpAll, topic, "dlq"), allow(meta.OpAll, group, "dlq")), meta.NewTopic{Name: "dlq", ReplicationFactor: 1}
	s, _ := p.connectAs("alice")
	err := letters.Draw(rand.NewChaCha8([32]byte{}), 1)
	read := func() error { return s.CheckTopic(meta.OpRead, letters.ID, "dlq") }
	if err = errors.Join(err, read()); err != nil { // caches the grant
		t.Fatal(err)
	}
	for _, command := range []meta.Command{
		meta.StartBroker{ID: 1, Host: "127.0.0.1", Port: 9092, LogsEpochMax: -1}, meta.RaiseLevel{Level: meta.LevelMax},
		meta.CreateTopics{Topics: []meta.NewTopic{letters}}, meta.RecordCopySources{Topic: letters.ID, Sources: []string{"dlq", "jobs"}},
	} {
		image, _, _, err := meta.Apply(p.image.Load(), p.image.Load().Index+1, command)
		if err != nil {
			t.Fatal(err)
		}
		p.image.Store(image)
	}
	if err, audit := read(), p.audited(); !errors.Is(err, ErrTopicDenied) || !strings.Contains(audit, "has copies from jobs") {
		t.Errorf("without Read on a source: %v, audited as %s", err, audit)
	}
	admin, _ := p.connectAs("admin")
	if !s.Allows(meta.OpWrite, topic, "dlq") || !s.Allows(meta.OpRead, group, "dlq") || !admin.Allows(meta.OpRead, topic, "dlq") {
		t.Error("sources restrict a writer, a group or a super user")
	}
	p.alter(meta.AlterAccess{AddACLs: []meta.ACL{readACL("jobs", "alice", false)}})
	if err := read(); err != nil {
		t.Errorf("with Read on all sources: %v", err)
	}
	withdraw(t, s, meta.AlterAccess{AddACLs: []meta.ACL{readACL("jobs", "alice", true)}})
	if read() == nil {
		t.Error("a withdrawn Read on the source still counts")
	}
}

func TestCopiesAreNotCheckedWithoutAnAuthorizer(t *testing.T) {
	if new(Authority).CopyCheck() != nil {
		t.Error("sources would be recorded")
	}
}

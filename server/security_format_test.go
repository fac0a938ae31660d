package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

func TestSecurityFileVersions(t *testing.T) {
	const newer = "clients.any-login,peer.tls:2,unenforced.clients.acls,unenforced.clients.sasl:1:off"
	for _, c := range []struct {
		fixture, record string
		finalized       bool
	}{
		{"security-1", "clients.sasl,clients.tls:2,peer.tls:2:off", true},
		{"security-1-and-2", newer, false},
		{"security-2", newer, true},
	} {
		dir := filepath.Join("testdata", c.fixture)
		record, err := readSecurityFile(dir)
		if err != nil || record.String() != c.record {
			t.Errorf("%s: read %v, %v", c.fixture, record, err)
		}
		want, err := os.ReadFile(filepath.Join(dir, nodedir.Security))
		if got := encodeSecurityFile(record, c.finalized); err != nil || got != string(want) {
			t.Errorf("%s: wrote %q, %v", c.fixture, got, err)
		}
	}
	for _, text := range []string{strings.Replace(securitySection(2, newer), "any", "anx", 1), securitySection(3, newer)} {
		if _, ok := decodeSecurityFile(text); ok {
			t.Errorf("%q is accepted", text)
		}
	}
}

// A release that reads only version 1 stops protecting a node of an unfinalized cluster once the file has any element.
func TestNotesAreHiddenFromOlderReleasesUntilFinalization(t *testing.T) {
	g := &securityGuard{policy: securityPolicy{has: map[string]bool{clientACLs: false}}}
	image, _, _, err := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
	mustSucceed(t, err)
	image, _, _, err = meta.Apply(image, 2, meta.AlterAccess{Credentials: []meta.Credential{
		{User: "alice", Mechanism: 1, Iterations: 4096, Salt: "salt", StoredKey: "stored", ServerKey: "server"}}})
	mustSucceed(t, err)
	_, _, err = g.decide(image)
	mustSucceed(t, err)
	text := g.fileText()
	if older, _, ok := cutSecuritySection(text, 1); !ok || len(older) > 0 {
		t.Errorf("a reader of version 1 finds %v in %q", older, text)
	}
	if record, _ := decodeSecurityFile(text); record.String() != "unenforced.clients.sasl" {
		t.Errorf("the note is missing from %q", text)
	}
	image, _, _, err = meta.Apply(image, 3, meta.RaiseLevel{Level: meta.FeatureSecurityNotes.Level()})
	mustSucceed(t, err)
	if g.followLevel(image); g.fileText() != securitySection(2, "unenforced.clients.sasl") {
		t.Errorf("after finalization: %q", g.fileText())
	}
}

func TestSecurityFileThatWasOverwrittenInPlace(t *testing.T) {
	before := encodeSecurityFile(parseSecurityRecord([]string{"peer.tls:1", clientAnyLogin}), false)
	for older, want := range map[string]string{
		"peer.tls:2":     "clients.any-login,peer.tls:2", // of the same length
		"peer.tls:2:off": "peer.tls:2:off",
	} {
		section := securitySection(1, older)
		if record, ok := decodeSecurityFile(section + before[len(section):]); !ok || record.String() != want {
			t.Errorf("%s: read %v, %t", older, record, ok)
		}
	}
}

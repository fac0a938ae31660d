package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/internal/cluster"
	"ringlog/meta"
)

func TestSecurityDecisions(t *testing.T) {
	// A startup is the node, + or - for SASL, the approval, and after ! the number that its rejection asks for.
	for name, startups := range map[string]string{
		"no approval":                    "a- a+ a-!1 b-!1",
		"rollback to an approval":        "a+ a-1 a+ a-1!2 a-2 a+ a-1!3 a-2!3",
		"restarts during the removal":    "a+ b+ a-1 b+ a-1 b+ b-1 a-1 b-1",
		"approval dropped afterwards":    "a+ b+ a-1 b-1 a- b- c-",
		"node down during the removal":   "a+ b+ a-1 a- c-!1 c-1 b-!1 b-1",
		"node down until it is on again": "a+ b+ a-1 a+ b-1!2 b+ a-2 b-1!2",
		"abandoned removal":              "a+ b+ a-1 a+ a-1!2 b-1!2",
		"approval left in the settings":  "a+ a-1 a+1 a-1!2",
		"first revision is open":         "a-7 a+ a-7!8",
		"first revision is secured":      "a+7 a-7!8",
		"new node turns it on":           "a+ a-1 b+ a-1!2 b-1!2",
	} {
		records := map[byte]string{}
		for i, startup := range strings.Fields(startups) {
			number, want, rejected := strings.Cut(startup[2:], "!")
			policy := securityPolicy{keep: true, has: map[string]bool{"clients.sasl": startup[1] == '+'}}
			if number != "" {
				policy.approvals, _ = parseApprovals("sasl:" + number)
			}
			var others []securityRecord
			for node, record := range records {
				if node != startup[0] {
					others = append(others, parseSecurityRecord(splitList(record)))
				}
			}
			own := parseSecurityRecord(splitList(records[startup[0]]))
			if err := policy.check(own, others); err == nil && !rejected {
				records[startup[0]] = policy.advance(own, others).String()
			} else if !strings.Contains(fmt.Sprint(err), "=sasl:"+want+" ") {
				t.Errorf("%s: startup %d (%s): %v", name, i, startup, err)
			}
		}
	}
}

func TestSecurityApprovalCoversOnlyItsKind(t *testing.T) {
	policy := securityPolicy{has: map[string]bool{"clients.sasl": false, "clients.tls": false}, approvals: map[string]uint64{"sasl": 5}}
	err := policy.check(parseSecurityRecord([]string{"admin.tls:8", "clients.sasl", "clients.tls:2"}), nil)
	if text := fmt.Sprint(err); !strings.Contains(text, "(clients.tls)") || !strings.Contains(text, "=sasl:5,tls:3 ") {
		t.Error(err)
	}
	for _, value := range []string{"sasl", "sasl:0", "sasl:-1", "ssl:1", "tls:1,tls:2"} {
		if _, err := parseApprovals(value); err == nil {
			t.Errorf("%s was accepted", value)
		}
	}
}

func TestSecurityRecordNeedsTheSettingOnlyOnce(t *testing.T) {
	policy := securityPolicy{has: map[string]bool{"clients.sasl": true}}
	for own, want := range map[string]string{"": "", "admin.tls,clients.sasl:1:off": "admin.tls,clients.sasl:1"} {
		if got := policy.advance(parseSecurityRecord(splitList(own)), nil).String(); got != want {
			t.Errorf("%q became %q, want %q", own, got, want)
		}
	}
}

func TestSecurityFile(t *testing.T) {
	const fixture, record = "testdata/security-1", "clients.sasl,clients.tls:2,peer.tls:2:off"
	if got, err := readSecurityFile(fixture); err != nil || got.String() != record {
		t.Fatalf("fixture: %v, %v", got, err)
	}
	dir, text := t.TempDir(), securityFileText(record)
	path := filepath.Join(dir, securityName)
	load := func(has map[string]bool, dirs ...string) error {
		return (&securityGuard{policy: securityPolicy{has: has}}).load(dirs, meta.NewImage())
	}
	partial := map[string]bool{"clients.sasl": true, "peer.tls": false}
	for _, damaged := range []string{"", text[:30], strings.Replace(text, "sasl", "sask", 1), strings.Replace(text, " 1", " 2", 1)} {
		if err := writeFile(path, damaged); err != nil {
			t.Fatal(err)
		}
		if err := load(partial, dir); !errors.Is(err, cluster.ErrSecurityRemoved) || !strings.Contains(err.Error(), path) {
			t.Errorf("%q: %v", damaged, err)
		}
		if err := errors.Join(load(partial, dir, fixture), load(map[string]bool{"clients.sasl": true}, dir)); err != nil {
			t.Errorf("%q stops a secured node: %v", damaged, err)
		}
	}
	if err := load(partial, path); err != nil {
		t.Errorf("a directory that cannot be read: %v", err)
	}
	err := errors.Join(os.Mkdir(path+".new", 0o700), writeSecurityFile(dir, "peer.tls"))
	if got, _ := readSecurityFile(dir); err != nil || got.String() != "peer.tls" {
		t.Errorf("a file that cannot be replaced: %v, %v", got, err)
	}
}

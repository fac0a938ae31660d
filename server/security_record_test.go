package server

import (
	"errors"
	"fmt"
	"log/slog"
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

// loadGuard returns the guard of a node whose metadata has no records, as below feature level 3.
func loadGuard(t *testing.T, dir string, policy securityPolicy) *securityGuard {
	g := &securityGuard{policy: policy}
	lock, err := lockDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{config: &resolved{}, guard: g, lock: lock, stopping: make(chan struct{})}
	s.config.DataDir, s.config.Logger, g.save = dir, slog.New(slog.DiscardHandler), s.securitySaver()
	t.Cleanup(func() { close(s.stopping); lock.release() })
	if err := g.load([]string{dir}, meta.NewImage()); err != nil {
		t.Fatal(err)
	}
	return g
}

func TestSecurityRecordIsRelayedByControllers(t *testing.T) {
	dir, image := t.TempDir(), meta.NewImage()
	policy := securityPolicy{has: map[string]bool{"peer.tls": true}}
	for _, step := range [][2]string{
		{"admin.tls,clients.other,clients.sasl", "clients.sasl"},
		{"clients.sasl:1:off", "clients.sasl:1:off"},
		{"clients.sasl", "clients.sasl:1:off"},
		{"clients.sasl:1", "clients.sasl:1"},
	} {
		g := loadGuard(t, dir, policy)
		if own, err := g.Settle(image); own != "" || err != nil {
			t.Fatalf("the controller's own record: %q, %v", own, err)
		}
		g.NotePeer(step[0])
		if got := loadGuard(t, dir, policy).Announce(image); got != step[1] {
			t.Errorf("after %q: %q, want %q", step[0], got, step[1])
		}
	}
	for i, command := range []meta.Command{meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, PeerAddress: "a"}, meta.RaiseLevel{Level: meta.LevelMax}} {
		image, _, _, _ = meta.Apply(image, uint64(i+1), command)
	}
	if got := loadGuard(t, dir, policy).Announce(image); got != "" {
		t.Errorf("%q is relayed although the metadata has the records", got)
	}
	policy.approvals = map[string]uint64{"sasl": 2}
	if own := policy.advance(nil, nil).String(); strings.Contains(own, "clients") {
		t.Errorf("a controller's approval changes the brokers' record: %s", own)
	}
}

func TestSecurityRecordsInHandshakes(t *testing.T) {
	image, open := meta.NewImage(), securityPolicy{has: map[string]bool{"clients.sasl": false}, approvals: map[string]uint64{"sasl": 1}}
	dir := t.TempDir()
	old, added := loadGuard(t, dir, open), loadGuard(t, t.TempDir(), securityPolicy{keep: true, has: map[string]bool{"clients.sasl": true}})
	if _, err := old.Settle(image); err != nil {
		t.Fatal(err)
	}
	added.NotePeer(old.Announce(image))
	if record, err := added.Settle(image); record != "clients.sasl:1" {
		t.Errorf("a new node does not expire the approval: %q, %v", record, err)
	}
	old = loadGuard(t, dir, open)
	old.NotePeer(added.Announce(image))
	if _, err := old.Settle(image); !errors.Is(err, cluster.ErrSecurityRemoved) {
		t.Errorf("a node that started before its peers: %v", err)
	}
}

func TestSecurityIsAnnouncedUntilEveryNodeHasRemovedIt(t *testing.T) {
	image := meta.NewImage()
	for i, command := range []meta.Command{
		meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, PeerAddress: "a"}, meta.RaiseLevel{Level: meta.LevelMax},
		meta.RecordNodeSettings{ID: 1, Settings: map[string]string{meta.ProtectionsSetting: "clients.sasl"}},
	} {
		image, _, _, _ = meta.Apply(image, uint64(i+1), command)
	}
	g := &securityGuard{own: securityRecord{"clients.sasl": {number: 1}}}
	if got := g.Announce(image); got != "clients.sasl" {
		t.Errorf("announced %q", got)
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

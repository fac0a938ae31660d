package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/internal/cluster"
	"ringlog/internal/testkit/porttest"
	"ringlog/internal/testkit/testenv"
	"ringlog/meta"
	"ringlog/raftctl"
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
	files, damage := s.readSecurityFiles()
	if err := g.load(files, damage, meta.NewImage()); err != nil {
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
		waitUntil(t, step[1], func() bool { return loadGuard(t, dir, policy).Announce(image) == step[1] })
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
	load := func(dir string, disks diskPlan) error {
		s := &Server{config: &resolved{}, disks: &diskSet{diskPlan: disks}}
		s.config.DataDir = dir
		files, damage := s.readSecurityFiles()
		return (&securityGuard{policy: securityPolicy{has: map[string]bool{"clients.sasl": true}}}).load(files, damage, meta.NewImage())
	}
	disk := func(path string, err error) diskPlan {
		return diskPlan{disks: []plannedDisk{{diskRecord: diskRecord{path: path}, err: err}}}
	}
	for _, damaged := range []string{"", text[:30], strings.Replace(text, "sasl", "sask", 1), strings.Replace(text, " 1", " 2", 1)} {
		if err := writeFile(path, damaged); err != nil {
			t.Fatal(err)
		}
		if err := load(dir, diskPlan{}); !errors.Is(err, cluster.ErrSecurityRemoved) || !strings.Contains(err.Error(), path) {
			t.Errorf("%q: %v", damaged, err)
		}
		for _, other := range []diskPlan{disk(fixture, nil), disk(fixture, errUnlisted), disk(fixture, needsAccept(errRejected, fixture)), {drained: []diskRecord{{path: fixture}}}} {
			if err := load(dir, other); err != nil {
				t.Errorf("%q stops a node that has another copy: %v", damaged, err)
			}
		}
	}
	if err := load(path, diskPlan{}); !errors.Is(err, errSecurityLookup) {
		t.Errorf("a metadata directory that cannot be read: %v", err)
	}
	if failing := disk(path, nil); load(t.TempDir(), failing) != nil || failing.disks[0].err == nil {
		t.Error("a disk that cannot be read must go offline, and the node must start")
	}
	err := errors.Join(os.Mkdir(path+".new", 0o700), writeSecurityFile(dir, "peer.tls"))
	if got, _ := readSecurityFile(dir); err != nil || got.String() != "peer.tls" {
		t.Errorf("a file that cannot be replaced: %v, %v", got, err)
	}
}

func TestSecurityRecordMustBeStoredIfChanged(t *testing.T) {
	old, finalized := meta.NewImage(), meta.NewImage()
	for i, command := range []meta.Command{meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, PeerAddress: "a"}, meta.RaiseLevel{Level: meta.LevelMax}} {
		finalized, _, _, _ = meta.Apply(finalized, uint64(i+1), command)
	}
	for name, c := range map[string]struct {
		own               string
		image             *meta.Image
		clustered, starts bool
	}{
		"first record":    {"", finalized, false, false},
		"on again":        {"clients.sasl:1:off", old, true, false},
		"unchanged":       {"clients.sasl", old, true, true},
		"in the metadata": {"", finalized, true, true},
	} {
		g := loadGuard(t, filepath.Join(t.TempDir(), "missing"), securityPolicy{keep: true, has: map[string]bool{"clients.sasl": true}})
		g.own, g.clustered = parseSecurityRecord(splitList(c.own)), c.clustered
		if _, err := g.Settle(c.image); (err == nil) != c.starts {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSecurityRelayDoesNotWaitForAHungDisk(t *testing.T) {
	t.Parallel()
	g := &securityGuard{settled: true, save: func() error { <-t.Context().Done(); return nil }}
	g.NotePeer("clients.sasl")
	if got := g.Announce(meta.NewImage()); got != "clients.sasl" {
		t.Errorf("announced %q", got)
	}
}

func TestSecurityRecordOfAReturnedDisk(t *testing.T) {
	for name, c := range map[string]struct {
		file, want                 string
		sasl, found, served, stops bool
	}{
		"never recorded":    {served: true},
		"lacking":           {file: securityFileText("clients.sasl"), stops: true},
		"used number":       {file: securityFileText("clients.sasl:4:off"), sasl: true, served: true, want: "clients.sasl:4"},
		"only copy corrupt": {file: "x"},
		"one copy corrupt":  {file: "x", found: true, served: true},
	} {
		metadata, dir := t.TempDir(), t.TempDir()
		label := diskLabel{id: [16]byte{1}, owner: [16]byte{2}, run: 1, clusterID: "AAAAAAAAAAAAAAAAAAAAAQ", metadataDir: metadata}
		mustSucceed(t, errors.Join(replaceFile(dir, labelName, label.text()), os.Mkdir(LogsDirectory(dir), 0o700)))
		if c.file != "" {
			mustSucceed(t, replaceFile(dir, securityName, c.file))
		}
		s := &Server{failed: make(chan error, 1), guard: loadGuard(t, metadata, securityPolicy{has: map[string]bool{"clients.sasl": c.sasl}})}
		s.disks = &diskSet{locks: make([]atomic.Pointer[directoryLock], 1), attempted: []uint64{0}}
		s.disks.disks = []plannedDisk{{diskRecord: diskRecord{id: label.id, path: dir, run: 1}}}
		s.identity.directoryID, s.guard.found = label.owner, c.found
		err := s.lockReturnedDisk(0)
		lock := s.diskLock(0)
		if got, _ := readSecurityFile(metadata); (err == nil) != c.served || (lock != nil) != c.served || (len(s.failed) > 0) != c.stops || got.String() != c.want {
			t.Errorf("%s: error %v, lock %v, %d failures, record %q", name, err, lock, len(s.failed), got)
		}
		if lock != nil {
			mustSucceed(t, lock.release())
		}
		if s.checkReturnedSecurity(filepath.Join(dir, labelName)) == nil {
			t.Errorf("%s: a directory that cannot be read has passed", name)
		}
	}
}

func TestSecurityRecordMovesWithTheMetadata(t *testing.T) {
	t.Chdir(t.TempDir())
	stop(t, start(t, disksConfig(t, "log.dirs=a metadata.log.dir=m")))
	mustSucceed(t, errors.Join(writeSecurityFile("m", "clients.sasl"), writeSecurityFile("a", "clients.tls")))
	expect := func(dir, want string) {
		t.Helper()
		if _, err := Start(t.Context(), disksConfig(t, "log.dirs=a metadata.log.dir="+dir)); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("after a move to %s: %v, want %q", dir, err, want)
		}
	}
	expect("a", "(clients.sasl, clients.tls)")
	mustSucceed(t, replaceFile("a", securityName, "x"))
	expect("n", "n/"+securityName+" is corrupt")
	if err := stageSecurity(t.TempDir(), "a/"+labelName, "n"); !errors.Is(err, errSecurityLookup) {
		t.Errorf("a source that cannot be read: %v", err)
	}
}

func TestSecurityOfTheControllerListenerIsKept(t *testing.T) {
	policy := func(protocol string) securityPolicy {
		config := disksConfig(t, "log.dirs="+t.TempDir()+" peer-addr=127.0.0.1:1 peers=1@127.0.0.1:1 controller.listener.names=CONTROLLER listener.security.protocol.map=PEER:PLAINTEXT,CONTROLLER:"+protocol)
		config.EnsureDefaults()
		r, err := config.resolve()
		mustSucceed(t, err)
		return securityPolicy{keep: true, has: r.protections()}
	}
	if err := policy("PLAINTEXT").check(policy("SASL_PLAINTEXT").advance(nil, nil), nil); !strings.Contains(fmt.Sprint(err), "(controller.sasl)") {
		t.Error(err)
	}
}

func TestSecurityOfALateDiskStopsTheNode(t *testing.T) {
	testenv.SoakOnly(t)
	t.Chdir(t.TempDir())
	stop(t, start(t, disksConfig(t, "log.dirs=a,b")))
	mustSucceed(t, writeSecurityFile("b", "clients.sasl:1"))
	mount := unmount(t, "b")
	s := start(t, disksConfig(t, "log.dirs=a,b ringlog.remove.security=sasl:1"))
	mount()
	waitUntil(t, "the disk's return", func() bool { return len(s.failed) > 0 || len(s.offlineDisks()) == 0 })
	if got, _ := readSecurityFile("b"); len(s.offlineDisks()) == 0 || got.String() != "clients.sasl:1" || !errors.Is(<-s.Failed(), cluster.ErrSecurityRemoved) {
		t.Errorf("offline disks %v, record %q", s.offlineDisks(), got)
	}
}

func TestSecurityEndsTheWaitOfAMetadataConflict(t *testing.T) {
	testenv.SoakOnly(t)
	t.Chdir(t.TempDir())
	ports := porttest.Take(t, 4)
	config := func(node int, protocol string) Config {
		c := disksConfig(t, fmt.Sprintf("log.dirs=%d node-id=%[1]d listeners=%s://127.0.0.1:%d peer-addr=127.0.0.1:%d peers=0@127.0.0.1:%d ringlog.keep.security=true",
			node, protocol, ports[2+node], ports[node], ports[0]))
		c.EnsureDefaults()
		return c
	}
	first := start(t, config(0, "PLAINTEXT"))
	stop(t, start(t, config(1, "PLAINTEXT")))
	stop(t, first)
	start(t, config(0, "SASL_PLAINTEXT"))
	stored, err := raftctl.ReadSurvivor("1", 1, first.identity.clusterID)
	mustSucceed(t, err)
	mustSucceed(t, (&MetadataConflict{State: stateOf(stored.Image)}).write("1"))
	if standingConflict("1", stored.Image) == nil {
		t.Fatal("the node has no conflict")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	if _, err := startOnce(ctx, config(1, "PLAINTEXT"), raftctl.ErrDiverged); !errors.Is(err, cluster.ErrSecurityRemoved) {
		t.Error(err)
	}
}

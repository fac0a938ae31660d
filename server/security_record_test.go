package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/cluster"
	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
	"ringlog/test/kit/testenv"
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

func finalizedImage() *meta.Image {
	image, _, _, _ := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
	image, _, _, _ = meta.Apply(image, 2, meta.RaiseLevel{Level: meta.LevelMax})
	return image
}

// loadGuard returns the guard of a node whose metadata has no records.
func loadGuard(t *testing.T, dir string, policy securityPolicy) *securityGuard {
	g := &securityGuard{policy: policy}
	s := unstartedServer(t, t.TempDir())
	s.config.DataDir, s.disks.guard, g.save = dir, g, s.disks.securitySaver()
	t.Cleanup(func() { close(s.stopping) })
	copies, err := s.disks.readSecurityFiles()
	if err := errors.Join(err, g.load(copies, meta.NewImage())); err != nil {
		t.Fatal(err)
	}
	return g
}

func TestSecurityRecordFromAWitnessIsStored(t *testing.T) {
	for _, running := range []bool{false, true} {
		dir := t.TempDir()
		g := loadGuard(t, dir, securityPolicy{has: map[string]bool{"clients.sasl": false}, approvals: map[string]uint64{"sasl": 1}})
		if running {
			_, err := g.Settle(finalizedImage())
			mustSucceed(t, err)
		}
		mustSucceed(t, g.CheckOwn("clients.sasl")) // from before the approval
		err := g.CheckOwn("clients.other,clients.sasl:1,clients.sasl:1:off")
		if !running {
			mustSucceed(t, err)
			_, err = g.Settle(finalizedImage())
		}
		if got, _ := readSecurityFile(dir); !errors.Is(err, cluster.ErrSecurityRemoved) || !got["clients.sasl"].on || got["clients.other"].on {
			t.Errorf("running %v: %v, with the record %q", running, err, got)
		}
	}
}

func TestSecurityRecordMustBeWrittenBeforeServing(t *testing.T) {
	g := loadGuard(t, filepath.Join(t.TempDir(), "missing"), securityPolicy{keep: true, has: map[string]bool{"clients.sasl": true}})
	if _, err := g.Settle(finalizedImage()); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

func TestSecurityRecordsInHandshakes(t *testing.T) {
	image, open := finalizedImage(), securityPolicy{has: map[string]bool{"clients.sasl": false}, approvals: map[string]uint64{"sasl": 1}}
	dir := t.TempDir()
	old, added := loadGuard(t, dir, open), loadGuard(t, t.TempDir(), securityPolicy{keep: true, has: map[string]bool{"clients.sasl": true}})
	if _, err := old.Settle(image); err != nil {
		t.Fatal(err)
	}
	mustSucceed(t, added.CheckPeer(old.Announce(image)))
	if record, err := added.Settle(image); record != "clients.sasl:1" {
		t.Errorf("a new node does not expire the approval: %q, %v", record, err)
	}
	old = loadGuard(t, dir, open)
	if err := old.CheckPeer(added.Announce(image)); !errors.Is(err, cluster.ErrSecurityRemoved) {
		t.Errorf("the expired approval: %v", err)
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
	dir, text := t.TempDir(), securitySection(1, record)
	path := filepath.Join(dir, nodedir.Security)
	for _, damaged := range []string{"", text[:30], strings.Replace(text, "sasl", "sask", 1), strings.Replace(text, " 1", " 2", 1)} {
		mustSucceed(t, nodedir.WriteFile(path, damaged))
		if _, err := readSecurityFile(dir); !strings.Contains(fmt.Sprint(err), path) {
			t.Errorf("%q: %v", damaged, err)
		}
	}
	err := errors.Join(os.Mkdir(path+".new", 0o700), writeSecurityFile(dir, securitySection(1, "peer.tls")))
	if got, _ := readSecurityFile(dir); err != nil || got.String() != "peer.tls" {
		t.Errorf("a file that cannot be replaced: %v, %v", got, err)
	}
}

func TestSecurityFileIsSyncedOnARetry(t *testing.T) {
	dir, text := t.TempDir(), securitySection(1, "peer.tls")
	path := filepath.Join(dir, nodedir.Security)
	mustSucceed(t, os.WriteFile(path, []byte(text), 0o600))
	unsynced, err := os.Stat(path)
	mustSucceed(t, errors.Join(err, writeSecurityFile(dir, securitySection(1, "peer.tls"))))
	if now, err := os.Stat(path); err != nil || os.SameFile(unsynced, now) {
		t.Errorf("the unsynced file was not replaced: %v", err)
	}
}

func TestSecurityCopiesThatCannotBeRead(t *testing.T) {
	dirs := map[string]string{"intact": "testdata/security-1", "none": t.TempDir(), "corrupt": t.TempDir(), "failing": "testdata/security-1/" + nodedir.Security}
	dirs["unlisted"], dirs["rejected"] = dirs["corrupt"], dirs["corrupt"]
	mustSucceed(t, os.WriteFile(filepath.Join(dirs["corrupt"], nodedir.Security), nil, 0o600))
	diskErrors := map[string]error{"offline": errNotMounted, "unlisted": errUnlisted, "rejected": errRejected}
	// The first word is the copy in the metadata directory.
	for scenario, starts := range map[string]bool{
		"intact corrupt offline failing": true, "intact restored intact": true, "none new intact": true, "none offline keep": true, "none restored offline": true,
		"corrupt intact": false, "failing intact": false, "none corrupt": false, "none unlisted": false, "none rejected": false, "none drained": false,
		"intact restored corrupt": false, "intact restored offline": false, "intact restored failing": false,
		"none intact offline": false, "none intact corrupt": false, "none new offline keep": false,
	} {
		words, s, g := strings.Fields(scenario), newServer(&resolved{Config: Config{DataDir: dirs[strings.Fields(scenario)[0]]}}), &securityGuard{}
		for _, word := range words[1:] {
			switch word {
			case "restored":
				s.found.olderMetadataDisk = true
			case "new":
				s.found.empty = true
			case "keep":
				g.policy.keep = true
			case "drained":
				s.disks.drained = []diskRecord{{path: dirs["corrupt"]}}
			default:
				s.disks.disks = append(s.disks.disks, plannedDisk{diskRecord: diskRecord{path: dirs[word]}, err: diskErrors[word]})
			}
		}
		copies, err := s.disks.readSecurityFiles()
		if err = errors.Join(err, g.load(copies, meta.NewImage())); (err == nil) != starts {
			t.Errorf("%s: %v", scenario, err)
		}
	}
}

func TestSecurityOfAnOfflineDiskBlocksARestore(t *testing.T) {
	testenv.SoakOnly(t)
	enterTempDir(t)
	const disks = "log.dirs=a,b,c"
	config := disksConfig(t, disks+" ringlog.remove.security=sasl:1")
	stop(t, start(t, config))
	mustSucceed(t, os.CopyFS("backup", os.DirFS("a")))
	unmount(t, "c")
	stop(t, start(t, config))
	mustSucceed(t, errors.Join(os.RemoveAll("a"), os.Rename("backup", "a"), nodedir.ReplaceFile("a", "ringlog.accept", "")))
	for range 2 {
		if _, err := Start(t.Context(), config); !strings.Contains(fmt.Sprint(err), resetSecurityRemedy) {
			t.Fatal(err)
		}
	}
	mustSucceed(t, errors.Join(os.Remove("a/"+nodedir.Security), os.Remove("b/"+nodedir.Security)))
	stop(t, start(t, disksConfig(t, disks)))
	stop(t, start(t, config))
}

func TestSecurityRecordOfAReturnedDisk(t *testing.T) {
	for name, c := range map[string]struct {
		file, want                 string
		sasl, found, served, stops bool
	}{
		"never recorded":    {served: true},
		"lacking":           {file: securitySection(1, "clients.sasl"), stops: true, want: "clients.sasl"},
		"used number":       {file: securitySection(1, "clients.sasl:4:off"), sasl: true, served: true, want: "clients.sasl:4"},
		"only copy corrupt": {file: "x"},
		"one copy corrupt":  {file: "x", found: true, served: true},
	} {
		metadata, dir := t.TempDir(), t.TempDir()
		label := diskLabel{id: [16]byte{1}, owner: [16]byte{2}, run: 1, clusterID: "AAAAAAAAAAAAAAAAAAAAAQ", metadataDir: metadata}
		mustSucceed(t, errors.Join(nodedir.ReplaceFile(dir, nodedir.Label, label.text()), os.Mkdir(LogsDirectory(dir), 0o700)))
		if c.file != "" {
			mustSucceed(t, nodedir.ReplaceFile(dir, nodedir.Security, c.file))
		}
		s := newServer(new(resolved))
		s.disks.guard = loadGuard(t, metadata, securityPolicy{has: map[string]bool{"clients.sasl": c.sasl}})
		s.disks.usePlan(diskPlan{disks: []plannedDisk{{diskRecord: diskRecord{id: label.id, path: dir, run: 1}}}})
		s.identity.directoryID, s.disks.guard.found, s.disks.guard.settled = label.owner, c.found, true
		err := s.disks.lockReturnedDisk(0)
		lock := s.disks.diskLock(0)
		if got, _ := readSecurityFile(metadata); (err == nil) != c.served || (lock != nil) != c.served || (len(s.failed) > 0) != c.stops || got.String() != c.want {
			t.Errorf("%s: error %v, lock %v, %d failures, record %q", name, err, lock, len(s.failed), got)
		}
		if lock != nil {
			mustSucceed(t, lock.Release())
		}
		if s.disks.checkReturnedSecurity(filepath.Join(dir, nodedir.Label)) == nil {
			t.Errorf("%s: a directory that cannot be read has passed", name)
		}
	}
}

func TestSecurityRecordMovesWithTheMetadata(t *testing.T) {
	enterTempDir(t)
	stop(t, start(t, disksConfig(t, "log.dirs=a metadata.log.dir=m")))
	mustSucceed(t, errors.Join(writeSecurityFile("m", securitySection(1, "clients.sasl")), writeSecurityFile("a", securitySection(1, "clients.tls"))))
	expect := func(dir, want string) {
		t.Helper()
		if _, err := Start(t.Context(), disksConfig(t, "log.dirs=a metadata.log.dir="+dir)); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("after a move to %s: %v, want %q", dir, err, want)
		}
	}
	expect("a", "(clients.sasl, clients.tls)")
	mustSucceed(t, nodedir.ReplaceFile("a", nodedir.Security, "x"))
	expect("n", "a/"+nodedir.Security+" is corrupt")
	mustSucceed(t, writeSecurityFile("a", securitySection(1, "clients.tls")))
	expect("n", "(clients.tls)")
	if err := stageSecurity(t.TempDir(), "a/"+nodedir.Label, "n"); !errors.Is(err, errSecurityLookup) {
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

func TestSecurityKeepsPeerCertificatesWhenSASLIsAdded(t *testing.T) {
	enterTempDir(t)
	expires := time.Now().Add(time.Hour)
	ca, err := devcert.Issue("ca.pem", "ca", expires, nil)
	mustSucceed(t, err)
	_, err = devcert.Issue("node.pem", "node", expires, ca)
	mustSucceed(t, err)
	policy := func(protocol string) securityPolicy {
		config := disksConfig(t, "log.dirs=a peer-addr=127.0.0.1:1 peers=1@127.0.0.1:1 ssl.keystore.location=node.pem ssl.truststore.location=ca.pem listener.security.protocol.map=PEER:"+protocol)
		if strings.HasPrefix(protocol, "SASL") {
			mustSucceed(t, config.Set("listener.name.peer.scram-sha-512.sasl.jaas.config", `org.apache.kafka.common.security.scram.ScramLoginModule required username="peer" password="0123456789abcdef0123";`))
		}
		config.EnsureDefaults()
		r, err := config.resolve()
		mustSucceed(t, err)
		return securityPolicy{keep: true, has: r.protections()}
	}
	record := policy("SSL listener.name.peer.ssl.client.auth=required").advance(nil, nil)
	if err := policy("SASL_SSL").check(record, nil); !strings.Contains(fmt.Sprint(err), "(peer.certificates)") {
		t.Error(err)
	}
	mustSucceed(t, policy("SASL_SSL listener.name.peer.ssl.client.auth=required").check(record, nil))
}

func TestSecurityOfALateDiskStopsTheNode(t *testing.T) {
	testenv.SoakOnly(t)
	enterTempDir(t)
	stop(t, start(t, disksConfig(t, "log.dirs=a,b")))
	mustSucceed(t, writeSecurityFile("b", securitySection(1, "clients.sasl:1")))
	mount := unmount(t, "b")
	s := start(t, disksConfig(t, "log.dirs=a,b ringlog.remove.security=sasl:1"))
	mount()
	waitUntil(t, "the disk's return", func() bool { return len(s.failed) > 0 || len(s.disks.offlineDisks()) == 0 })
	if got, _ := readSecurityFile("b"); len(s.disks.offlineDisks()) == 0 || got.String() != "clients.sasl:1" || !errors.Is(<-s.Failed(), cluster.ErrSecurityRemoved) {
		t.Errorf("offline disks %v, record %q", s.disks.offlineDisks(), got)
	}
}

// keptSecurityPair configures the voter 0 and the member 1, in directories with those names.
func keptSecurityPair(t *testing.T) func(node int, protocol string) Config {
	ports := porttest.Take(t, 4)
	return func(node int, protocol string) Config {
		c := disksConfig(t, fmt.Sprintf("log.dirs=%d node-id=%[1]d listeners=%s://127.0.0.1:%d peer-addr=127.0.0.1:%d peers=0@127.0.0.1:%d ringlog.keep.security=true",
			node, protocol, ports[2+node], ports[node], ports[0]))
		c.EnsureDefaults()
		return c
	}
}

func TestSecurityEndsTheWaitOfAMetadataConflict(t *testing.T) {
	testenv.SoakOnly(t)
	enterTempDir(t)
	config := keptSecurityPair(t)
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

func TestSecurityOfALateMemberStopsARestoredVoter(t *testing.T) {
	testenv.SoakOnly(t)
	const open, secured = "PLAINTEXT", "SASL_PLAINTEXT"
	enterTempDir(t)
	config := keptSecurityPair(t)
	voter := start(t, config(0, open))
	member := start(t, config(1, open))
	stop(t, voter)
	mustSucceed(t, os.CopyFS("backup", os.DirFS("0")))
	voter = start(t, config(0, secured))
	waitUntil(t, "the voter's record", func() bool { return len(member.controller.Image().RecordedProtections(0)) > 0 })
	if len(member.failed) > 0 {
		t.Fatalf("turning security on has stopped a running node: %v", <-member.failed)
	}
	stop(t, member)
	stop(t, voter)
	mustSucceed(t, errors.Join(os.RemoveAll("0"), os.Rename("backup", "0")))

	voter = start(t, config(0, open))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	_, err := Start(ctx, config(1, secured))
	if cancel(); len(voter.failed) == 0 || !errors.Is(<-voter.Failed(), cluster.ErrSecurityRemoved) {
		t.Fatalf("the voter still runs after the member has started: %v", err)
	}
	stop(t, voter)
	if _, err := Start(t.Context(), config(0, open)); !errors.Is(err, cluster.ErrSecurityRemoved) {
		t.Fatalf("a restart has forgotten the record: %v", err)
	}
	stop(t, start(t, config(0, secured)))
}

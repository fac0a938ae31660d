package server

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/features"
	"ringlog/internal/cluster"
	"ringlog/internal/cluster/expiry"
	"ringlog/internal/security"
	"ringlog/internal/security/kerberos"
	"ringlog/internal/testkit/kerberostest"
	"ringlog/internal/testkit/porttest"
	"ringlog/meta"
	"ringlog/raftctl"
)

func TestKerberosVoteDependsOnDirectory(t *testing.T) {
	report := func(index uint64, epoch int64, replaced bool) []cluster.ConflictReport {
		return []cluster.ConflictReport{{MetadataConflict: features.MetadataConflict{Summary: "1 quota", Index: index, Replaced: replaced}, Epoch: epoch}}
	}
	conflict, replaced := report(7, 1, false), report(0, 1, true)
	for name, test := range map[string]struct {
		identity        identity
		vanishes        bool
		rejoining       bool
		disks           *diskSet
		stored, reports []cluster.ConflictReport
		want            error
	}{
		"new":                 {},
		"replacement":         {identity: identity{replacement: "01"}, want: kerberos.ErrTransient},
		"earlier replacement": {identity: identity{replacement: "01", formatted: true}},
		"older metadata disk": {disks: &diskSet{diskPlan: diskPlan{restoredMetadata: true}}, want: kerberos.ErrTransient},
		"conflict":            {reports: conflict, want: kerberos.ErrTransient},
		"earlier conflict":    {stored: conflict, reports: conflict},
		"second conflict":     {stored: conflict, reports: report(9, 1, false), want: kerberos.ErrTransient},
		"same backup again":   {stored: conflict, reports: report(7, 2, false)},
		"reporter removed":    {stored: conflict, reports: report(7, 0, false)},
		"node was away":       {reports: replaced},
		"away, then conflict": {stored: replaced, reports: conflict, want: kerberos.ErrTransient},
		"unfinished rejoin":   {rejoining: true, want: kerberos.ErrTransient},
		"empty mount point":   {vanishes: true, want: ErrDirectoryGone},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			lock, err := lockDirectory(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer lock.release()
			s := &Server{lock: lock, identity: test.identity, disks: test.disks, rejoining: test.rejoining,
				config: &resolved{Config: Config{DataDir: dir}, secured: secured{authority: new(security.Authority)}, peering: new(peering)}}
			if err = s.openReplays(); test.vanishes {
				err = errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700))
			}
			if err != nil {
				t.Fatal(err)
			}
			defer s.replays.Close()
			s.rollbackWatcher(test.stored)(test.reports)
			now := time.Now()
			isNew, err := s.voteOnLogin(kerberos.Login{Created: now.Add(time.Minute), Received: now, Skew: time.Hour})
			if isNew != (test.want == nil) || !errors.Is(err, test.want) {
				t.Errorf("new: %t, %v, want %v", isNew, err, test.want)
			}
		})
	}
}

func TestKerberosPauseStartsAtFirstReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{replays: new(kerberos.ReplayCache)}
		s.replays.OpenOnDemand(t.TempDir()+"/replay", time.Now())
		defer s.replays.Close()
		noteRollback := s.rollbackWatcher(nil)
		for i, want := range []bool{false, true} {
			<-time.After(time.Hour)
			noteRollback([]cluster.ConflictReport{{MetadataConflict: features.MetadataConflict{Summary: "1 topic"}}})
			if isNew, err := s.voteOnLogin(kerberos.Login{Digest: [16]byte{byte(i)}, Created: time.Now()}); isNew != want {
				t.Errorf("login after report %d is new: %t, %v", i, isNew, err)
			}
		}
	})
}

func TestKerberosVoteOnLoginBeforeJoin(t *testing.T) {
	s := &Server{config: new(resolved), cluster: new(cluster.Node), replays: new(kerberos.ReplayCache), joined: &raftctl.Snapshot{Image: meta.AppendImage(nil, meta.NewImage())}}
	s.replays.OpenOnDemand(t.TempDir()+"/replay", time.Now().Add(-time.Hour))
	defer s.replays.Close()
	mustSucceed(t, s.shareReplays(t.Context()))
	if isNew, err := s.replays.Vote(kerberos.Login{Created: time.Now().Add(-time.Minute)}); !errors.Is(err, kerberos.ErrTransient) {
		t.Errorf("new: %t, %v", isNew, err)
	}
}

func TestKerberosLevelWarning(t *testing.T) {
	for level, want := range map[meta.FeatureLevel]bool{2: true, 3: false} {
		dir := directoryAtLevel(t, level)
		stop(t, start(t, testConfig(t, dir)))
		s := start(t, disksConfig(t, fmt.Sprintf("node.id=1 log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%[2]d", dir, porttest.Take(t, 1)[0])))
		var log strings.Builder
		config := &resolved{Config: Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, secured: secured{authority: &security.Authority{Replays: s.replays}}}
		mustSucceed(t, (&Server{broker: s.broker, config: config}).warnOfKerberosLevel(t.Context()))
		if stop(t, s); strings.Contains(log.String(), "needs feature level 3") != want {
			t.Errorf("level %d: %q", level, log.String())
		}
	}
}

func TestKerberosLoginsAreInheritedBelowFeatureLevel(t *testing.T) {
	dir, ports := directoryAtLevel(t, 2), porttest.Take(t, 2)
	stop(t, start(t, testConfig(t, dir)))
	var earlier kerberos.ReplayCache
	mustSucceed(t, earlier.Open(filepath.Join(dir, kerberosReplayName), time.Now()))
	login := kerberos.Login{Created: time.Now().Add(4 * time.Minute)}
	_, err := earlier.Vote(login)
	earlier.Close()
	mustSucceed(t, err)
	const settings = "node.id=%d log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%d"
	start(t, disksConfig(t, fmt.Sprintf(settings, 1, dir, ports[0], ports[0])))
	second := start(t, disksConfig(t, fmt.Sprintf(settings, 2, t.TempDir(), ports[1], ports[0])))
	if isNew, _ := second.voteOnLogin(login); isNew {
		t.Error("the new node confirmed a replay")
	}
}

func TestKerberosLossWithClockBehindLastRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := &Server{identity: identity{replacement: "01"}, stopping: make(chan struct{}), config: &resolved{
			Config: Config{DataDir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&log, nil))}, secured: secured{authority: &security.Authority{Replays: new(kerberos.ReplayCache)}}}}
		s.expiry.record.Store(&expiry.Record{Millis: time.Now().Add(time.Hour).UnixMilli()})
		mustSucceed(t, s.openReplays())
		defer s.replays.Close()
		go s.watchReplays()
		<-time.After(time.Hour + kerberos.LossWait + recordInterval)
		close(s.stopping)
		synctest.Wait()
		if s.replays.History(time.Now()).Waiting || !strings.Contains(log.String(), "#wrong-clocks") {
			t.Errorf("the wait has not ended, or there is no warning: %s", &log)
		}
		for i, want := range []bool{false, true} {
			if isNew, err := s.voteOnLogin(kerberos.Login{Digest: [16]byte{byte(i)}, Created: time.Now().Add(time.Duration(i) * time.Second)}); isNew != want {
				t.Errorf("login %d is new: %t, %v", i, isNew, err)
			}
		}
	})
}

func TestKerberosStartupAfterLossWithWrongClock(t *testing.T) {
	for _, role := range []string{"", "process.roles=controller"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			const settings = "node.id=%d log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%d %s"
			dir, ports, ahead := t.TempDir(), porttest.Take(t, 2), time.Now().Add(time.Hour)
			config := disksConfig(t, fmt.Sprintf(settings, 1, dir, ports[0], ports[0], role))
			s := start(t, config)
			mustSucceed(t, s.cluster.Insist(t.Context(), meta.AssignLoginVoters{Minute: 1}))
			stop(t, s)
			var earlier kerberos.ReplayCache
			mustSucceed(t, earlier.Open(filepath.Join(dir, kerberosReplayName), ahead))
			earlier.Close()
			if role == "" {
				mustSucceed(t, replaceFile(dir, expiryName, fmt.Sprintf(`{"version":1,"millis":%d}`, ahead.UnixMilli())))
				mustSucceed(t, os.Remove(filepath.Join(dir, kerberosReplayName)))
			} else {
				mustSucceed(t, earlier.MarkLost())
			}

			var log journal
			config.Logger = log.logger()
			if voters := start(t, config).controller.Image().LoginVoters(1); voters[0].ID != meta.WithdrawnLoginVoter {
				t.Fatalf("the node kept its vote: %v", voters)
			}
			waitUntil(t, "the warning", func() bool { return strings.Contains(log.String(), "#wrong-clocks") })
			second, err := Start(t.Context(), disksConfig(t, fmt.Sprintf(settings, 2, t.TempDir(), ports[1], ports[0], "initial.broker.registration.timeout.ms=200")))
			if err == nil {
				stop(t, second)
			}
			if err == nil || !strings.Contains(err.Error(), "#wrong-clocks") {
				t.Errorf("join: %v", err)
			}
		})
	}
}

func TestKerberosLossIsReportedByPeer(t *testing.T) {
	const settings = "node.id=%d log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%d"
	ports := porttest.Take(t, 2)
	first := start(t, disksConfig(t, fmt.Sprintf(settings, 1, t.TempDir(), ports[0], ports[0])))
	second := start(t, disksConfig(t, fmt.Sprintf(settings, 2, t.TempDir(), ports[1], ports[0])))
	waitUntil(t, "the loss", func() bool {
		second.cluster.ReportConflict(t.Context(), second.controller.Image(), features.MetadataConflict{Summary: "1 topic"}, meta.Withdrawal{})
		return first.replays.History(time.Now()).Waiting
	})
}

func TestKerberosJoinFailsUnlessFloorIsStored(t *testing.T) {
	const settings = "node.id=%d log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%d"
	dir, ports := t.TempDir(), porttest.Take(t, 2)
	mustSucceed(t, start(t, disksConfig(t, fmt.Sprintf(settings, 1, t.TempDir(), ports[0], ports[0]))).markReplaysLost())
	mustSucceed(t, os.Mkdir(filepath.Join(dir, kerberosStateName), 0o700))
	second, err := Start(t.Context(), disksConfig(t, fmt.Sprintf(settings, 2, dir, ports[1], ports[0])))
	if err == nil {
		stop(t, second)
	}
	if err == nil || !strings.Contains(err.Error(), kerberosStateName) {
		t.Errorf("join: %v", err)
	}
}

func TestKerberosWaitLeavesEmptyMountPointAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		lock, err := lockDirectory(dir)
		mustSucceed(t, err)
		defer lock.release()
		s := &Server{lock: lock, replays: new(kerberos.ReplayCache), stopping: make(chan struct{}), config: &resolved{Config: Config{Logger: slog.New(slog.DiscardHandler)}}}
		defer close(s.stopping)
		s.replays.OpenOnDemand(filepath.Join(dir, kerberosReplayName), time.Now())
		mustSucceed(t, s.replays.MarkLost())
		go s.watchReplays()
		<-time.After(kerberos.LossWait - time.Second)
		mustSucceed(t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
		<-time.After(time.Minute)
		if !s.replays.History(time.Now()).Waiting {
			t.Error("the wait ended early, or its end was written to the mount point")
		}
	})
}

func TestKerberosStartupFailsUnlessLossIsStored(t *testing.T) {
	s := &Server{rejoining: true, config: &resolved{Config: Config{DataDir: t.TempDir()}, secured: secured{authority: new(security.Authority)}, peering: new(peering)}}
	mustSucceed(t, os.Mkdir(filepath.Join(s.config.DataDir, kerberosStateName), 0o700))
	if err := s.openReplays(); err == nil || !strings.Contains(err.Error(), kerberosStateName) {
		t.Errorf("startup: %v", err)
	}
}

func TestKerberosOnStandaloneBrokerNeedsFeatureLevel(t *testing.T) {
	for level, want := range map[meta.FeatureLevel]error{2: meta.ErrNotFinalized, 3: nil} {
		s := &Server{controller: start(t, testConfig(t, directoryAtLevel(t, level))).controller,
			config: &resolved{Config: Config{DataDir: t.TempDir()}, secured: secured{authority: &security.Authority{Replays: new(kerberos.ReplayCache)}}}}
		mustSucceed(t, s.openReplays())
		defer s.replays.Close()
		acceptor, err := kerberos.NewAcceptor(kerberos.EnvironmentOf([]string{"KRB5_CONFIG=" + kerberostest.WriteFile(t, kerberostest.Config)}),
			kerberostest.Service, kerberostest.WriteFile(t, kerberostest.Keytab(t, 1)), nil, s.replays)
		mustSucceed(t, err)
		if _, err := acceptor.Begin().Step(kerberostest.NewLogin(t, "alice@"+kerberostest.Realm).Messages(t)[0], time.Now()); !errors.Is(err, want) {
			t.Errorf("level %d: %v, want %v", level, err, want)
		}
	}
}

// The sole voter's metadata goes back in place, and has lost nothing that would be a conflict.
func TestKerberosMinuteThatOnlyAnotherNodeRemembers(t *testing.T) {
	t.Parallel()
	t.Run("automatic rejoin", func(t *testing.T) { testForgottenMinute(t, false) })
	t.Run("manual rejoin", func(t *testing.T) { testForgottenMinute(t, true) })
}

func testForgottenMinute(t *testing.T, manual bool) {
	t.Parallel()
	const settings = "node.id=%d log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%d %s"
	dir, ports := t.TempDir(), porttest.Take(t, 2)
	voterConfig := disksConfig(t, fmt.Sprintf(settings, 1, dir, ports[0], ports[0], "process.roles=controller"))
	otherConfig := disksConfig(t, fmt.Sprintf(settings, 2, t.TempDir(), ports[1], ports[0], "process.roles=broker"))
	voter := start(t, voterConfig)
	stop(t, start(t, otherConfig))
	stop(t, voter)
	snapshot, err := os.ReadFile(raftctl.Path(dir))
	mustSucceed(t, err)
	voter, other := start(t, voterConfig), start(t, otherConfig)
	mustSucceed(t, other.cluster.Insist(t.Context(), meta.AssignLoginVoters{Minute: 1}))
	stop(t, other)
	stop(t, voter)
	mustSucceed(t, os.WriteFile(raftctl.Path(dir), snapshot, 0o600))
	voter = start(t, voterConfig)
	for range 50 { // so that the length of the log is no evidence
		mustSucceed(t, voter.cluster.Insist(t.Context(), meta.DeleteTopics{}))
	}
	if manual {
		mustSucceed(t, MarkForRejoin(other.config.DataDir))
	}
	if voters := start(t, otherConfig).controller.Image().LoginVoters(1); len(voters) != 1 || voters[0].ID != meta.WithdrawnLoginVoter {
		t.Errorf("the minute is open to logins: %v", voters)
	}
}

func TestKerberosLossShownByMetadata(t *testing.T) {
	dir := t.TempDir()
	node := start(t, disksConfig(t, fmt.Sprintf("node.id=1 log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%[2]d", dir, porttest.Take(t, 1)[0])))
	older := node.controller.Image()
	mustSucceed(t, node.cluster.Insist(t.Context(), meta.AssignLoginVoters{Minute: 1}))
	stop(t, node)
	stored, err := raftctl.ReadSurvivor(dir, 1, node.identity.clusterID)
	mustSucceed(t, err)
	recovered, err := stored.SurvivorHistory.Recover(meta.Recovery{DirectoryID: node.identity.directoryID, Generation: [16]byte{1}})
	mustSucceed(t, err)
	for quorum, want := range map[*meta.Image]bool{older: true, stored.Image: false, recovered: true} {
		if got := mayLackLogins(quorum, stored.Image); got != want {
			t.Errorf("the quorum at index %d may lack logins: %t", quorum.Index, got)
		}
	}
	for name, s := range map[string]*Server{"recovery": {stored: recovered}, "replacement": {joined: &raftctl.Snapshot{Image: meta.AppendImage(nil, older)}}} {
		s.config, s.cluster, s.replays = node.config, new(cluster.Node), new(kerberos.ReplayCache)
		s.replays.OpenOnDemand(dir+"/missing/replay", time.Now())
		if err := s.shareReplays(t.Context()); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a %s whose loss cannot be stored: %v", name, err)
		}
	}
}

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

	"ringlog/internal/cluster"
	"ringlog/internal/cluster/expiry"
	"ringlog/internal/security"
	"ringlog/internal/security/kerberos"
	"ringlog/internal/testkit/porttest"
	"ringlog/meta"
	"ringlog/raftctl"
)

func TestKerberosVoteDependsOnDirectory(t *testing.T) {
	conflict := make([]cluster.ConflictReport, 1)
	conflict[0].Summary = "1 topic"
	for name, test := range map[string]struct {
		identity        identity
		vanishes        bool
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
		"empty mount point":   {vanishes: true, want: ErrDirectoryGone},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			lock, err := lockDirectory(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer lock.release()
			s := &Server{lock: lock, identity: test.identity, disks: test.disks,
				config: &resolved{Config: Config{DataDir: dir}, secured: secured{authority: new(security.Authority)}, peering: new(peering)}}
			if err = s.openReplays(); test.vanishes {
				err = errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700))
			}
			if err != nil {
				t.Fatal(err)
			}
			defer s.replays.Close()
			s.markReplaysLostOnConflict(test.stored, test.reports)
			now := time.Now()
			isNew, err := s.voteOnLogin(kerberos.Login{Created: now.Add(time.Minute), Received: now, Skew: time.Hour})
			if isNew != (test.want == nil) || !errors.Is(err, test.want) {
				t.Errorf("new: %t, %v, want %v", isNew, err, test.want)
			}
		})
	}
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
		mustSucceed(t, (&Server{cluster: s.cluster, broker: s.broker, config: config}).warnOfKerberosLevel(t.Context()))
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
		time.Sleep(time.Hour + kerberos.LossWait + recordInterval)
		close(s.stopping)
		synctest.Wait()
		if s.replays.History(time.Now()).Waiting || !strings.Contains(log.String(), "clock is behind") {
			t.Errorf("the wait has not ended, or there is no warning: %s", &log)
		}
		for i, want := range []bool{false, true} {
			if isNew, err := s.voteOnLogin(kerberos.Login{Digest: [16]byte{byte(i)}, Created: time.Now().Add(time.Duration(i) * time.Second)}); isNew != want {
				t.Errorf("login %d is new: %t, %v", i, isNew, err)
			}
		}
	})
}

package server

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/frontend/security"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// stoppedBroker returns the directory of a standalone broker that has run once.
func stoppedBroker(t *testing.T) (dir string, owner Owner) {
	dir = t.TempDir()
	stop(t, start(t, testConfig(t, dir)))
	owner, err := ReadOwner(dir)
	mustSucceed(t, err)
	return dir, owner
}

func TestInterruptedResetStartsNothing(t *testing.T) {
	t.Parallel()
	dir, before := stoppedBroker(t)
	mustSucceed(t, errors.Join(os.WriteFile(raftctl.Path(dir), []byte("torn"), 0o600), markForRejoin(dir)))
	id, err := readIdentity(dir)
	mustSucceed(t, err)
	steps := resetSteps(dir, id, raftctl.Path(dir)+".corrupt-1")
	for i, step := range steps[:len(steps)-1] {
		mustSucceed(t, step())
		if _, err := Start(t.Context(), testConfig(t, dir)); !unreadable(err) {
			t.Fatalf("after step %d: %v", i, err)
		}
	}
	for range 2 {
		_, err = ResetMetadata(t.Context(), dir, ResetOptions{})
		mustSucceed(t, err)
	}
	if id, _ := readIdentity(dir); id.level != meta.LevelMax || markedForRejoin(dir) {
		t.Errorf("%+v", id)
	}
	s := start(t, testConfig(t, dir))
	if image := s.controller.Image(); !security.LostACLs(image.Access()) || image.NextProducerID() < 1<<24 {
		t.Errorf("ACLs %v, next producer id %d", image.Access().ACLs, image.NextProducerID())
	}
	stop(t, s)
	if after, _ := ReadOwner(dir); after != before {
		t.Errorf("the owner was %+v, and is %+v", before, after)
	}

	mustSucceed(t, os.Remove(raftctl.Path(dir))) // the consent was for one loss
	if _, err := Start(t.Context(), testConfig(t, dir)); !unreadable(err) {
		t.Fatal(err)
	}
}

func TestResetKeepsStagedMetadata(t *testing.T) {
	dir, _ := stoppedBroker(t)
	mustSucceed(t, os.Rename(raftctl.Path(dir), raftctl.Path(dir)+".new"))
	if _, err := ResetMetadata(t.Context(), dir, ResetOptions{}); !errors.Is(err, ErrMetadataExists) {
		t.Fatal(err)
	}
	if _, err := ResetMetadata(t.Context(), t.TempDir(), ResetOptions{}); !errors.Is(err, ErrNoData) {
		t.Fatal(err)
	}
}

func TestClusterWithoutGenerationsGetsAnotherID(t *testing.T) {
	for level, kept := range map[meta.FeatureLevel]bool{meta.LevelInitial: false, meta.LevelRecovery: true} {
		if id, err := clusterIDAfterReset("", "former", level); err != nil || id == "" || (id == "former") != kept {
			t.Errorf("level %d: %q, %v", level, id, err)
		}
	}
}

func TestIdentityIsRebuiltFromTheMetadata(t *testing.T) {
	t.Parallel()
	dir, before := stoppedBroker(t)
	path := filepath.Join(dir, nodedir.Properties)
	for _, fault := range []func() error{func() error { return os.Remove(path) }, func() error { return os.WriteFile(path, []byte("torn"), 0o600) }} {
		if _, err := RebuildIdentity(dir, IdentityOptions{ApplyVariables: true}); err == nil {
			t.Fatal("an intact identity was replaced")
		}
		mustSucceed(t, fault())
		_, err := Start(t.Context(), testConfig(t, dir))
		if advice, ok := errors.AsType[*UnreadableMetadataError](err); !ok || !strings.Contains(advice.Remedy, "ringlog disk identify "+dir) {
			t.Fatal(err)
		}
		other := filepath.Join(dir, nodedir.Locations)
		mustSucceed(t, os.WriteFile(other, nil, 0o600))
		if _, err := RebuildIdentity(dir, IdentityOptions{ApplyVariables: true}); err == nil {
			t.Fatal("the list of disks was dropped")
		}
		mustSucceed(t, os.Remove(other))
		if _, err := RebuildIdentity(dir, IdentityOptions{}); err == nil || !strings.Contains(err.Error(), variablesChoice) {
			t.Fatalf("without a choice about variables: %v", err)
		}
		config := testConfig(t, dir)
		config.notes.applied = []string{"KAFKA_LOG_RETENTION_MS"}
		_, err = Start(t.Context(), config)
		if advice, ok := errors.AsType[*UnreadableMetadataError](err); !ok || !strings.Contains(advice.Remedy, dir+"`") || !strings.Contains(advice.Remedy, variablesChoice) {
			t.Fatalf("the remedy makes the choice about variables: %+v", advice)
		}
		if after, err := RebuildIdentity(dir, IdentityOptions{ApplyVariables: true}); err != nil || after != before {
			t.Fatalf("%+v, %v; want %+v", after, err, before)
		}
		if config.variableUse() != variablesApplied {
			t.Error("the broker would skip variables such as its node id and cleanup policy")
		}
	}
	stop(t, start(t, testConfig(t, dir)))
	if kept, _ := os.ReadFile(path + ".damaged-1"); string(kept) != "torn" {
		t.Errorf("kept file: %q", kept)
	}
}

func TestMismatchOfIdentityAndMetadataNamesAWayOut(t *testing.T) {
	t.Parallel()
	dir, _ := stoppedBroker(t)
	id, err := readIdentity(dir)
	id.clusterID = "another"
	mustSucceed(t, errors.Join(err, id.write(dir)))
	_, err = Start(t.Context(), testConfig(t, dir))
	if advice, ok := errors.AsType[*UnreadableMetadataError](err); !ok || !strings.Contains(advice.Remedy, "move the wrong one") {
		t.Fatal(err)
	}
}

func TestLogsOutliveIdentityAndMetadata(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := start(t, testConfig(t, dir))
	mustSucceed(t, client(t, s, kgo.AllowAutoTopicCreation()).ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	former := s.controller.Image().ClusterID
	stop(t, s)
	mustSucceed(t, errors.Join(os.Remove(raftctl.Path(dir)), os.Remove(filepath.Join(dir, nodedir.Properties))))
	_, err := Start(t.Context(), testConfig(t, dir))
	if advice, ok := errors.AsType[*UnreadableMetadataError](err); !ok || !strings.Contains(advice.Remedy, dir+" --apply-variables --node-id 1") {
		t.Fatal(err)
	}
	if _, err := RebuildIdentity(dir, IdentityOptions{ApplyVariables: true}); err == nil {
		t.Fatal("the node id was guessed")
	}
	options, history := IdentityOptions{NodeID: new(int32(1)), ApplyVariables: true}, filepath.Join(dir, nodedir.History)
	mustSucceed(t, os.WriteFile(history, nil, 0o600))
	if _, err := RebuildIdentity(dir, options); err == nil {
		t.Fatal("a member of a cluster got another directory id")
	}
	mustSucceed(t, os.Remove(history))
	_, err = RebuildIdentity(dir, options)
	mustSucceed(t, err)
	if _, err := Start(t.Context(), testConfig(t, dir)); !unreadable(err) { // only a reset gives up the metadata
		t.Fatal(err)
	}
	_, err = ResetMetadata(t.Context(), dir, ResetOptions{})
	mustSucceed(t, err)
	config := testConfig(t, dir)
	mustSucceed(t, applySettings(&config, "ringlog.remote.url=file://"+t.TempDir()))
	s = start(t, config)
	if got, want := s.healthFacts().TierNewIDFile, filepath.Join(dir, "metadata.new-id-"+s.identity.clusterID); got != want {
		t.Errorf("the new cluster id is reported with %q, want %q", got, want)
	}
	stop(t, s)
	mustSucceed(t, os.Remove(raftctl.Path(dir)))
	_, err = ResetMetadata(t.Context(), dir, ResetOptions{})
	mustSucceed(t, err)
	config.Cluster.ID = former // names the objects in tiered storage
	if s = start(t, config); s.controller.Image().ClusterID != former {
		t.Errorf("the cluster id is %s, want %s", s.controller.Image().ClusterID, former)
	}
	if file := s.healthFacts().TierNewIDFile; file != "" {
		t.Errorf("%s is still reported", file)
	}
	if logs := s.broker.UnlistedLogs(); len(logs) == 0 || !security.LostACLs(s.controller.Image().Access()) {
		t.Errorf("logs %v, ACLs %v", logs, s.controller.Image().Access().ACLs)
	}
}

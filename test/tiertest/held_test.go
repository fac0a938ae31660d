package tiertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/test/kit/testenv"
)

func (s *site) awaitProblem(text string) {
	s.Helper()
	s.awaitCommand(text, func(output string, _ error) bool { return strings.Contains(output, text) }, "cluster", "status")
}

func (s *site) release() {
	s.Helper()
	_, err := s.cli("tier", "release", "--execute")
	check(s, err)
}

func TestOriginalGetsItsRecordsBackFromACopyThatRanWhileItWasStopped(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, tiered...)
	s.produce(3 * perSegment)
	before := s.awaitRemote()
	s.single.Stop()

	c := s.startCopy(copyOf(t, s.single.DataDirectory))
	check(t, c.alter("retention.bytes=1"))
	c.awaitStatus("the copy's retention", func(p tier.Status) bool { return p.RemoteStart >= before.RemoteEnd && p.Error == "" })
	_, err := c.admin.DeleteTopic(c.ctx, topic)
	check(t, err)
	if objects := s.list(); int64(len(objects)) <= before.RemoteSegments {
		t.Fatalf("the copy has deleted objects of the original; %v are left", objects)
	}
	c.awaitProblem("tier release")
	c.single.Stop()

	s.single.Restart()
	s.awaitMismatch("another copy of this cluster", before.LocalStart)
	s.expectAll(0)
	check(t, s.take())
	s.release()
	s.produce(2 * perSegment)
	s.awaitRemote()
	s.expectAll(0)
}

func TestRecordsUploadedAfterTheBackupCanBeExported(t *testing.T) {
	testenv.SoakOnly(t)
	eachStore(t, exportRecordsUploadedAfterTheBackup)
}

func exportRecordsUploadedAfterTheBackup(t *testing.T, store *store) {
	s := startSite(t, store, 1, tiered...)
	s.produce(2 * perSegment)
	s.awaitRemote()
	s.single.Stop()
	backup, restored := copyOf(t, s.single.DataDirectory), s.produced
	s.single.Restart()
	s.produce(3 * perSegment)
	uploaded := s.awaitRemote().RemoteEnd
	s.single.Kill()

	s = s.startCopy(backup)
	s.produced = restored
	check(t, s.take())
	s.produce(3 * perSegment)
	s.awaitStatus("uploads at the same offsets", func(p tier.Status) bool { return p.LocalStart >= uploaded-perSegment && p.Error == "" })
	output, err := s.cli("cluster", "status")
	s.contains(err, "exit status 1")
	s.contains(output, "records that no topic serves")

	output, err = s.cli("tier", "export", topic, "--from", fmt.Sprint(restored))
	check(t, err)
	next := restored
	for line := range strings.Lines(output) {
		var r struct {
			Offset int64
			Value  string
		}
		if check(t, json.Unmarshal([]byte(line), &r)); r.Offset != next || r.Value != value(next) {
			t.Fatalf("exported %.100s, want offset %d", line, next)
		}
		next++
	}
	if next != uploaded {
		t.Fatalf("exported up to offset %d of %d", next, uploaded)
	}

	s.release()
	s.awaitRemote()
	s.awaitProblem("is healthy")
	s.expectAll(0)
}

// Without its mount markers, the store is as a block-level clone finds it.
func TestRecordsOfATopicThatWasTieredAfterTheBackupAreReported(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, "remote.storage.enable=false")
	s.single.Stop()
	backup := copyOf(t, s.single.DataDirectory)
	s.single.Restart()
	check(t, s.alter(tiered...))
	s.produce(2 * perSegment)
	s.awaitRemote()
	s.single.Kill()

	s = s.startCopy(backup)
	s.awaitProblem("has a tiered store that does not match the metadata")
	for _, command := range []string{"status", "verify"} {
		_, err := s.cli("tier", command)
		exit, failed := errors.AsType[*exec.ExitError](err)
		if !failed {
			t.Fatalf("tier %s: %v", command, err)
		}
		s.contains(string(exit.Stderr), "run ringlog tier take")
	}
	check(t, s.take())
	s.awaitProblem("records that no topic serves")
	output, err := s.cli("tier", "export", topic)
	check(t, err)
	s.contains(output, value(0))
	s.release()
	s.awaitProblem("is healthy")
}

func TestClusterThatMayBeACloneDelaysDeletionsAndStaysHealthy(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	dir := t.TempDir()
	s := startSite(t, open(t, objstore.Config{URL: "file://" + dir}), 3, tiered...)
	s.produce(3 * perSegment)
	before := s.awaitRemote()
	for _, node := range s.cluster.Nodes {
		node.Kill()
	}
	markers, _ := filepath.Glob(dir + "/*/owner/mount-*")
	for _, marker := range markers {
		check(t, os.Remove(marker))
	}
	check(t, s.cluster.Start(s.ctx))
	check(t, s.cluster.AwaitInSync(s.ctx))
	check(t, s.alter("retention.bytes=1"))
	s.awaitStatus("retention", func(p tier.Status) bool { return p.RemoteStart >= before.RemoteEnd && p.Error == "" })
	s.awaitProblem("is healthy")
	output, err := s.cli("tier", "held")
	check(t, err)
	s.contains(output, "ends by itself")
	if objects := s.list(); int64(len(objects)) < before.RemoteSegments {
		t.Fatalf("only %v are left", objects)
	}
	s.release()
	s.awaitNoObjects()
}

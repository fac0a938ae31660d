package server

import (
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// backUp copies a disk of a stopped broker, and returns a function that restores the copy.
func backUp(t *testing.T, dir string) (restore func()) {
	t.Helper()
	mustSucceed(t, os.CopyFS(dir+".backup", os.DirFS(dir)))
	return func() { mustSucceed(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".backup", dir))) }
}

// addUncreatedTopic stores a topic in the metadata and stops the broker before it has created the log.
func addUncreatedTopic(t *testing.T, s *Server, name string) {
	t.Helper()
	s.follow()
	s.follow = func() {}
	topic := meta.NewTopic{Name: name, ID: meta.TopicID{7}, LogIDs: []meta.LogID{{7}}, Replicas: [][]int32{{s.config.nodeID}}}
	_, err := s.controller.Propose(t.Context(), meta.CreateTopics{Topics: []meta.NewTopic{topic}})
	mustSucceed(t, err)
	stop(t, s)
}

func TestLogIsNotCreatedAgainAfterItsDiskLostData(t *testing.T) {
	for _, emptied := range []bool{false, true} {
		enterTempDir(t)
		config := disksConfig(t, "log.dirs=a,b")
		stop(t, start(t, config))
		restore := backUp(t, "b")
		addUncreatedTopic(t, start(t, config), "t") // the same as a log on b that the metadata does not know yet
		dirs := "log.dirs=a,b"
		if restore(); emptied {
			dirs = "log.dirs=a"
		}
		// A failed startup must not erase the evidence.
		if s, err := Start(t.Context(), disksConfig(t, dirs+" peer-addr=127.0.0.1:0")); !errors.Is(err, errConvertWithoutDisk) {
			if t.Errorf("emptied %t, as a cluster: %v", emptied, err); err == nil {
				stop(t, s)
			}
			continue
		}
		s := start(t, disksConfig(t, dirs))
		expectEnds(t, s, "t", "offline")
		stop(t, s)
	}
}

func TestLogIsNotCreatedAgainOnASnapshotOfTheLastRun(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b")
	stop(t, start(t, config))
	restore := backUp(t, "b")
	s := start(t, config)
	label, err := os.ReadFile("b/" + nodedir.Label)
	fillTopic(t, s, "t", 2, 1)
	waitUntil(t, "the metadata to know the logs", func() bool {
		topic, _ := s.controller.Image().Topic("t")
		return !slices.ContainsFunc(topic.Partitions, func(p meta.Partition) bool { log, _ := p.Log(p.Leader); return !log.Made })
	})
	s.engine.FailDisk(1, errors.New("broken"))
	_ = s.Shutdown(t.Context()) // it may report the disk
	restore()
	mustSucceed(t, errors.Join(err, os.WriteFile("b/"+nodedir.Label, label, 0o600)))
	expectEnds(t, start(t, config), "t", "1 offline")
}

func TestLogThatMayBeOnAnOfflineDiskWaitsForIt(t *testing.T) {
	for name, settings := range map[string]string{"standalone": "", "cluster": " peer-addr=127.0.0.1:0"} {
		t.Run(name, func(t *testing.T) {
			enterTempDir(t)
			config := disksConfig(t, "log.dirs=a,b"+settings)
			addUncreatedTopic(t, start(t, config), "t")
			mount := unmount(t, "b")
			s := start(t, config)
			if got := logsPerDisk(s); got[0] != 0 {
				t.Errorf("the log may now exist twice: %v", got)
			}
			stop(t, s)
			mount()
			if s = start(t, config); s.broker.OfflineLogs() != 0 {
				t.Error("the log is offline after the repair")
			}
		})
	}
}

func TestForgottenReplaceMarkerGivesUpNoDisk(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b")
	config.EnsureDefaults()
	stop(t, start(t, config))
	unmount(t, "b")
	expect := func(want string) {
		t.Helper()
		if startup, tool := describeLayout(config.Layout()), describeLayout(InspectLayout("a")); startup != want || strings.Contains(tool, "-b") != strings.Contains(want, "-b") {
			t.Errorf("startup finds %q and a tool %q, want %q", startup, tool, want)
		}
	}
	before := time.Now().Add(-time.Hour)
	mustSucceed(t, errors.Join(MarkDiskReplaced("b"), os.Chtimes("b/"+nodedir.Replace, before, before)))
	expect("a b:offline")
	mustSucceed(t, MarkDiskReplaced("b"))
	expect("a b:new -b")
}

func TestToolsNoticeADiskThatIsLeftOut(t *testing.T) {
	enterTempDir(t)
	stop(t, start(t, disksConfig(t, "log.dirs=a,b,c")))
	unmount(t, "c")
	layout, err := InspectLayout(absolute("a") + "," + absolute("b"))
	mustSucceed(t, err)
	if _, err := layout.hasLog(meta.LogID{1}); err == nil {
		t.Error("a recovery would take the logs of c for lost")
	}
	mustSucceed(t, errors.Join(os.Mkdir("d", 0o700), MarkDiskReplaced("d")))
	if got := describeLayout(InspectLayout(absolute("a") + "," + absolute("b") + "," + absolute("d"))); got != "a b -c" {
		t.Errorf("with a replacement: %s", got)
	}
}

func TestRestoredMetadataDoesNotVouchForNewerDisks(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b")
	stop(t, start(t, config))
	restore := backUp(t, "a")
	stop(t, start(t, config))
	restore()
	if mustSucceed(t, AcceptDiskCopies("a")); !start(t, config).found.interrupted {
		t.Error("the backup's clean shutdown is trusted")
	}
}

func TestTombstoneOnAnOfflineDiskIsNotLogged(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b")
	file, err := os.Create("log")
	mustSucceed(t, err)
	defer file.Close()
	config.Logger = slog.New(slog.NewTextHandler(file, nil))
	s := start(t, config)
	fillTopic(t, s, "t", 2, 1)
	s.engine.FailDisk(1, errors.New("broken"))
	topic, _ := s.controller.Image().Topic("t")
	_, err = s.controller.Propose(t.Context(), meta.DeleteTopics{IDs: []meta.TopicID{topic.ID}})
	mustSucceed(t, err)
	waitUntil(t, "one tombstone to remain", func() bool { return len(s.controller.Image().Tombstones()) == 1 })
	_ = s.Shutdown(t.Context()) // it may report the disk
	if text, err := os.ReadFile("log"); err != nil || strings.Contains(string(text), "cannot remove the log") {
		t.Errorf("%v:\n%s", err, text)
	}
}

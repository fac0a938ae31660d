package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// disksConfig is a broker on the named directories below the working directory.
func disksConfig(t *testing.T, settings string) Config {
	t.Helper()
	config := testConfig(t, "")
	config.JournalBytes = engine.JournalBytesMin
	mustSucceed(t, applySettings(&config, settings))
	return config
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(patience); !done(); <-ticker.C {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// fillTopic creates a topic and writes each partition's number to it.
func fillTopic(t *testing.T, s *Server, name string, partitions int32, replicas int16) {
	t.Helper()
	c := client(t, s, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer c.Close()
	_, err := kadm.NewClient(c).CreateTopic(t.Context(), partitions, replicas, nil, name)
	mustSucceed(t, err)
	for p := range partitions {
		mustSucceed(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: name, Partition: p, Value: fmt.Append(nil, p)}).FirstErr())
	}
}

// logEnds returns the end offset of each partition, or "offline" for KAFKA_STORAGE_ERROR.
func logEnds(t *testing.T, s *Server, name string) string {
	t.Helper()
	topic, _ := s.controller.Image().Topic(name)
	request, asked := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: name}
	for p := range topic.Partitions {
		asked.Partitions = append(asked.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32(p), CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	request.Topics = append(request.Topics, asked)
	c := client(t, s)
	defer c.Close()
	response, err := request.RequestWith(t.Context(), c.SeedBrokers()[0])
	mustSucceed(t, err)
	var ends []string
	for _, p := range response.Topics[0].Partitions {
		if p.ErrorCode == kerr.KafkaStorageError.Code {
			ends = append(ends, "offline")
		} else {
			mustSucceed(t, kerr.ErrorForCode(p.ErrorCode))
			ends = append(ends, fmt.Sprint(p.Offset))
		}
	}
	slices.Sort(ends)
	return strings.Join(ends, " ")
}

func expectEnds(t *testing.T, s *Server, name, want string) {
	t.Helper()
	if got := logEnds(t, s, name); got != want {
		t.Fatalf("%s: the logs end at %q, want %q", name, got, want)
	}
}

// unmount leaves an empty mount point, and returns a function that mounts the disk again.
func unmount(t *testing.T, dir string) (mount func()) {
	t.Helper()
	mustSucceed(t, errors.Join(os.Rename(dir, dir+".unmounted"), os.Mkdir(dir, 0o700)))
	return func() {
		t.Helper()
		mustSucceed(t, os.Remove(dir)) // fails if the broker wrote there
		mustSucceed(t, os.Rename(dir+".unmounted", dir))
	}
}

func logsPerDisk(s *Server) (logs []int) {
	for _, d := range s.engine.Disks() {
		logs = append(logs, d.Logs)
	}
	return logs
}

func TestSingleDirectoryBecomesTheFirstDisk(t *testing.T) {
	enterTempDir(t)
	s := start(t, disksConfig(t, "log.dirs=a"))
	fillTopic(t, s, "old", 2, 1)
	stop(t, s)
	if _, err := os.Stat("a/" + nodedir.Label); err == nil || s.identity.disks != "" {
		t.Error("a single directory has the files of several")
	}
	first := s.identity
	first.level = 0 // as an earlier release leaves it
	mustSucceed(t, first.write("a"))

	mustSucceed(t, os.Mkdir("b", 0o700))
	lock, err := lockDirectory("b")
	mustSucceed(t, err)
	if _, err := Start(t.Context(), disksConfig(t, "log.dirs=b,a")); !errors.Is(err, ErrLocked) {
		t.Fatalf("with a disk in use: %v", err)
	}
	if id, _ := readIdentity("a"); id.level != 0 {
		t.Errorf("a startup that failed has raised the format to %d", id.level)
	}
	if _, err := os.Stat("a/" + nodedir.Label); err == nil {
		t.Error("a disk was labelled while older releases would open the directory")
	}
	mustSucceed(t, lock.Release())

	s = start(t, disksConfig(t, "log.dirs=b,a"))
	fillTopic(t, s, "new", 4, 1)
	if got := logsPerDisk(s); !slices.Equal(got, []int{3, 3}) || s.engine.Disks()[1].ID != first.directoryID {
		t.Errorf("logs per disk: %v; disks %+v", got, s.engine.Disks())
	}
	stop(t, s)

	mustSucceed(t, os.Rename("b", "c"))
	s = start(t, disksConfig(t, "log.dirs=a,c"))
	expectEnds(t, s, "old", "1 1")
	expectEnds(t, s, "new", "1 1 1 1")
	layout, err := ReadLayout("c")
	if err != nil || layout.MetadataDir != absolute("a") || len(layout.Disks) != 2 || layout.Disks[1] != (Disk{ID: s.engine.Disks()[1].ID, Path: absolute("c")}) {
		t.Errorf("layout: %+v, %v", layout, err)
	}
}

func TestUnmountedDiskIsNotEmpty(t *testing.T) {
	requireMedia(t)
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b")
	s := start(t, config)
	fillTopic(t, s, "kept", 4, 1)
	fillTopic(t, s, "deleted", 2, 1)
	mount := unmount(t, "b")
	waitUntil(t, "the disk to go offline", func() bool { return len(s.disks.offlineDisks()) == 1 })
	expectEnds(t, s, "kept", "1 1 offline offline")
	if health := s.health(t.Context()); health.Healthy || !health.Ready || !strings.Contains(health.Sentence, absolute("b")) {
		t.Errorf("health: %+v", health)
	}
	stop(t, s)

	// The metadata does not know yet that these logs were created.
	if _, err := Start(t.Context(), disksConfig(t, "log.dirs=a,b peer-addr=127.0.0.1:0")); !errors.Is(err, errConvertWithoutDisk) {
		t.Fatalf("as a cluster: %v", err)
	}
	s = start(t, config)
	expectEnds(t, s, "kept", "1 1 offline offline")
	fillTopic(t, s, "new", 2, 1)
	_, err := kadm.NewClient(client(t, s)).DeleteTopic(t.Context(), "deleted")
	mustSucceed(t, err)
	waitUntil(t, "one tombstone to remain", func() bool { return len(s.controller.Image().Tombstones()) == 1 })
	stop(t, s)

	mount()
	s = start(t, config)
	expectEnds(t, s, "kept", "1 1 1 1")
	waitUntil(t, "the deleted log to go", func() bool { return len(s.controller.Image().Tombstones()) == 0 })
	if got := logsPerDisk(s); !slices.Equal(got, []int{4, 2}) || !s.health(t.Context()).Healthy {
		t.Errorf("logs per disk: %v; %+v", got, s.health(t.Context()))
	}
}

func TestGivenUpDiskCanReturn(t *testing.T) {
	enterTempDir(t)
	s := start(t, disksConfig(t, "log.dirs=a,b"))
	fillTopic(t, s, "t", 2, 1)
	stop(t, s)
	mount := unmount(t, "b")
	for range 2 {
		s = start(t, disksConfig(t, "log.dirs=a"))
		if expectEnds(t, s, "t", "1 offline"); len(s.engine.Disks()) != 1 {
			t.Errorf("disks: %+v", s.engine.Disks())
		}
		stop(t, s)
	}
	mount()
	expectEnds(t, start(t, disksConfig(t, "log.dirs=a,b")), "t", "1 1")
}

func TestSeparateMetadataDirectory(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b metadata.log.dir=m")
	s := start(t, config)
	fillTopic(t, s, "t", 2, 1)
	stop(t, s)
	if _, err := os.Stat("m/" + nodedir.Logs); err == nil {
		t.Error("the metadata directory has logs")
	}
	unmount(t, "a")
	s = start(t, config)
	expectEnds(t, s, "t", "1 offline")
	stop(t, s)
	mount := unmount(t, "m")
	if _, err := Start(t.Context(), config); !errors.Is(err, errNotOurs) || !strings.Contains(err.Error(), absolute("m")) {
		t.Errorf("without the metadata: %v", err)
	}
	mount()
}

func TestNodeStopsWithTheMetadataDisk(t *testing.T) {
	enterTempDir(t)
	s := start(t, disksConfig(t, "log.dirs=a,b"))
	if s.engine.FailDisk(1, errors.New("broken")); len(s.failed) > 0 {
		t.Errorf("the other disk stops the node: %v", <-s.Failed())
	}
	s.engine.FailDisk(0, errors.New("broken"))
	if err := <-s.Failed(); !errors.Is(err, ErrMetadataDisk) {
		t.Errorf("got %v", err)
	}
}

func TestSnapshotOfARunningDiskIsRecognized(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b")
	s := start(t, config)
	label, err := os.ReadFile("b/" + nodedir.Label)
	stop(t, s)
	mustSucceed(t, errors.Join(err, os.WriteFile("b/"+nodedir.Label, label, 0o600)))
	for _, restored := range []bool{true, false} {
		if s = start(t, config); s.disks.disks[1].restored() != restored || s.found.interrupted != restored {
			t.Errorf("restored: %t, interrupted: %t, want %t", s.disks.disks[1].restored(), s.found.interrupted, restored)
		}
		stop(t, s)
	}
}

// TestLayoutOfDirectories starts from the stored files of a node with the disks a and b, each with a log.
func TestLayoutOfDirectories(t *testing.T) {
	fixture := os.DirFS(absolute("testdata/disks"))
	move := func(from, to string) func() error { return func() error { return os.Rename(from, to) } }
	write := func(path, text string) func() error {
		return func() error {
			return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
		}
	}
	edit := func(path, old, text string) func() error {
		return func() error {
			stored, err := os.ReadFile(path)
			return errors.Join(err, write(path, strings.ReplaceAll(string(stored), old, text))())
		}
	}
	remove := func(path string) func() error { return func() error { return os.RemoveAll(path) } }
	type changes []func() error
	for _, test := range []struct {
		name, settings string
		changes        changes
		want           string
	}{
		{"unchanged", "log.dirs=a,b", nil, "a b"},
		{"rejected", "log.dirs=a,b", changes{write("b/ringlog.rejected", "")}, "a b:offline"},
		{"rejected and accepted", "log.dirs=a,b", changes{write("b/ringlog.rejected", ""), write("b/ringlog.accept", "")}, "a b:restored"},
		{"reordered and added", "log.dirs=c,b,a", nil, "c:new b a"},
		{"mount points swapped", "log.dirs=a,b", changes{move("a", "x"), move("b", "a"), move("x", "b")}, "a b"},
		{"unmounted", "log.dirs=a,b,c", changes{remove("b")}, "a b:offline c:new"},
		{"unmounted, with stray files", "log.dirs=a,b", changes{remove("b"), write("b/stray", "")}, "a b:offline"},
		{"unmounted at a new path", "log.dirs=a,c", changes{remove("b")}, "a c:offline"},
		{"damaged label", "log.dirs=a,b", changes{write("b/"+nodedir.Label, "x")}, "a b:offline"},
		{"logs missing", "log.dirs=a,b", changes{remove("b/logs")}, "a b:offline"},
		{"restored", "log.dirs=a,b", changes{edit("b/"+nodedir.Label, "run=4", "run=3")}, "a b:restored"},
		{"crash before the record", "log.dirs=a,b", changes{edit("b/"+nodedir.Label, "run=4", "run=5")}, "a b"},
		{"replaced", "log.dirs=a,b", changes{remove("b"), write("b/"+nodedir.Replace, "")}, "a b:new -b"},
		{"replaced at a new path", "log.dirs=a,c", changes{remove("b"), write("c/"+nodedir.Replace, "")}, "a c:new -b"},
		{"removed, dead", "log.dirs=a", changes{remove("b")}, "a -b"},
		{"removed, drained", "log.dirs=a,c", changes{move("b/logs/log", "b/logs/log.deleted")}, "a c:new"},
		{"removed by mistake", "log.dirs=a", nil, "a b:offline"},
		{"mistyped", "log.dirs=a,bb", nil, "error: cannot add the disk"},
		{"metadata directory removed from log.dirs", "log.dirs=b metadata.log.dir=a", nil, "b a:offline"},
		{"metadata.log.dir set later", "log.dirs=a,b metadata.log.dir=m", nil, "a b"},
		{"metadata unmounted", "log.dirs=a,b", changes{remove("a")}, "error: whose metadata was in"},
		{"metadata replaced", "log.dirs=a,b", changes{remove("a"), write("a/"+nodedir.Replace, "")}, "a:new b -a"},
		{"metadata replaced elsewhere", "log.dirs=b metadata.log.dir=m", changes{write("m/"+nodedir.Replace, "")}, "b -m"},
		{"metadata marked before the last run", "log.dirs=a,b", changes{remove("a"), write("a/"+nodedir.Replace, ""),
			func() error { return os.Chtimes("a/"+nodedir.Replace, time.Time{}, time.Unix(1, 0)) }}, "error: again with a correct clock"},
		{"used with other metadata", "log.dirs=a,b", changes{edit("b/"+nodedir.Label, "run=4", "run=5\nreplacement=01")}, "error: run ringlog disk accept"},
		{"metadata from a startup without disks", "log.dirs=a,b", changes{remove("a/" + nodedir.Label), edit("a/"+nodedir.Properties, "directory.id=01", "directory.id=02"),
			edit("a/"+nodedir.Properties, "=formatted", "=formatting")}, "error: mount the real directory"},
		{"metadata replaced, and a disk unmounted", "log.dirs=a,b,c", changes{remove("a"), write("a/"+nodedir.Replace, "")}, "error: that is not mounted"},
		{"metadata and a disk replaced", "log.dirs=a,b,c", changes{remove("a"), write("a/"+nodedir.Replace, ""), write("c/"+nodedir.Replace, "")}, "a:new b c:new -a"},
		{"metadata replaced, with disks of two nodes", "log.dirs=a,b,c", changes{func() error { return os.CopyFS("c", os.DirFS("b")) },
			edit("c/"+nodedir.Label, "directory.id=01", "directory.id=02"), remove("a"), write("a/"+nodedir.Replace, "")}, "error: different nodes"},
		{"only a further disk", "log.dirs=b", nil, "error: whose metadata was in"},
		{"copy", "log.dirs=a,b,c", changes{func() error { return os.CopyFS("c", os.DirFS("b")) }}, "error: copies of it"},
		{"link", "log.dirs=a,b,c", changes{func() error { return os.Symlink("b", "c") }}, "error: the same directory"},
		{"disk of another node", "log.dirs=a,b", changes{edit("b/"+nodedir.Label, "directory.id=01", "directory.id=02")}, "error: belongs to another broker"},
		{"directory of another node", "log.dirs=a,b,c", changes{write("c/"+nodedir.Properties, "")}, "error: belongs to another broker"},
		{"Kafka's data", "log.dirs=a,b,c", changes{write("c/meta.properties", "")}, "error: Apache Kafka's data"},
		{"other data", "log.dirs=a,b,c", changes{write("c/notes", "")}, "error: needs an empty directory"},
		{"newer label", "log.dirs=a,b", changes{edit("b/"+nodedir.Label, "version=1", "version=3")}, "error: has format 3"},
		{"damaged record", "log.dirs=a,b", changes{edit("a/"+nodedir.Properties, "disk.1", "disk.3")}, "error: is damaged"},
	} {
		t.Run(test.name, func(t *testing.T) {
			enterTempDir(t)
			mustSucceed(t, os.CopyFS(".", fixture))
			for _, change := range append(changes{write("a/logs/log/file", ""), write("b/logs/log/file", ""), edit("a/"+nodedir.Properties, "/mnt", absolute("."))}, test.changes...) {
				mustSucceed(t, change())
			}
			config := disksConfig(t, test.settings)
			config.EnsureDefaults()
			got := describeLayout(config.Layout())
			if reason, refused := strings.CutPrefix(test.want, "error: "); got != test.want && !(refused && strings.Contains(got, reason)) {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func describeLayout(layout Layout, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	var words []string
	for _, d := range layout.Disks {
		word := filepath.Base(d.Path)
		for state, is := range map[string]bool{":offline": d.Err != nil, ":new": d.New, ":restored": d.Restored} {
			if is {
				word += state
			}
		}
		words = append(words, word)
	}
	for _, d := range layout.GivenUp {
		words = append(words, "-"+filepath.Base(d.Path))
	}
	return strings.Join(words, " ")
}

func TestDiskFilesMatchTheFixtures(t *testing.T) {
	identityText, err := nodedir.ReadSmall("testdata/disks/a/" + nodedir.Properties)
	labelText, labelErr := nodedir.ReadSmall("testdata/disks/b/" + nodedir.Label)
	id, parseErr := parseIdentity(identityText)
	label, parseLabelErr := parseLabel(labelText)
	mustSucceed(t, errors.Join(err, labelErr, parseErr, parseLabelErr))
	if id.text() != identityText || label.text() != labelText {
		t.Errorf("written again:\n%s\n%s", id.text(), label.text())
	}
}

func TestClusterSurvivesADiskAndRefillsItsReplacement(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	second := filepath.Join(root, "b")
	servers, configs := startThreeWith(t, func(i int, config *Config) {
		if config.JournalBytes = engine.JournalBytesMin; i == 2 {
			config.LogDirs = []string{filepath.Join(root, "a"), second}
		}
	})
	fillTopic(t, servers[0], "t", 6, 3)
	inSync := func() (count int, logs []meta.LogID) {
		topic, _ := servers[0].controller.Image().Topic("t")
		for _, p := range topic.Partitions {
			if slices.Contains(p.ISR, 3) {
				count++
			}
			log, _ := p.Log(3)
			logs = append(logs, log.ID)
		}
		return count, logs
	}
	awaitISR := func(want int) []meta.LogID {
		t.Helper()
		waitUntil(t, fmt.Sprint(want, " replicas in sync"), func() bool { count, _ := inSync(); return count == want })
		_, logs := inSync()
		return logs
	}
	restart := func() {
		stop(t, servers[2])
		var err error
		servers[2], err = Start(t.Context(), configs[2])
		mustSucceed(t, err)
	}
	waitUntil(t, "six logs", func() bool { return slices.Equal(logsPerDisk(servers[2]), []int{3, 3}) })
	original := awaitISR(6)

	unmount(t, second)
	awaitISR(3)
	producer := client(t, servers[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range int32(6) {
		mustSucceed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: p}).FirstErr())
	}
	restart()
	if logs := awaitISR(3); !slices.Equal(logs, original) {
		t.Error("logs of the missing disk were replaced")
	}

	mustSucceed(t, MarkDiskReplaced(second))
	restart()
	awaitISR(6)
	if got := consume(t, servers[2], "t", 12); len(got) != 12 || len(servers[2].disks.offlineDisks()) > 0 {
		t.Errorf("%d records, offline disks %v", len(got), servers[2].disks.offlineDisks())
	}
}

func TestReplacementMatchesTheFixtures(t *testing.T) {
	identityText, err := nodedir.ReadSmall("testdata/disks/replaced.properties")
	labelText, labelErr := nodedir.ReadSmall("testdata/disks/replaced.disk")
	id, parseErr := parseIdentity(identityText)
	label, parseLabelErr := parseLabel(labelText)
	mustSucceed(t, errors.Join(err, labelErr, parseErr, parseLabelErr))
	if id.replacement == "" || label.replacement != id.replacement || id.text() != identityText || label.text() != labelText {
		t.Errorf("written again:\n%s\n%s", id.text(), label.text())
	}
}

func TestLabelEnvironmentMatchesTheFixtures(t *testing.T) {
	for name, want := range map[string]variableUse{"environment.disk": variablesSkipped, "b/" + nodedir.Label: variablesUnknown} {
		text, err := nodedir.ReadSmall("testdata/disks/" + name)
		label, parseErr := parseLabel(text)
		mustSucceed(t, errors.Join(err, parseErr))
		if label.variables != want || label.text() != text {
			t.Errorf("%s has environment=%q, and is written again as:\n%s", name, label.variables, label.text())
		}
	}
}

func TestOnlyLogDiskIsRejectedUntilAccepted(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a metadata.log.dir=m")
	stop(t, start(t, config))
	mustSucceed(t, nodedir.WriteFile("a/"+nodedir.Rejected, ""))
	if _, err := Start(t.Context(), config); err == nil || !strings.Contains(err.Error(), "ringlog disk accept "+absolute("a")) {
		t.Fatalf("got %v", err)
	}
	layout, err := config.Layout()
	mustSucceed(t, err)
	if _, err := layout.hasLog([16]byte{1}); !errors.Is(err, errRejected) || !strings.Contains(err.Error(), "repeat this command") {
		t.Errorf("cluster recover would report %v", err)
	}
	mustSucceed(t, AcceptDiskCopies("a"))
	stop(t, start(t, config))
	if p, err := probeDirectory("a"); err != nil || p.rejected || p.accepted {
		t.Errorf("the marks remain: %+v, %v", p, err)
	}
}

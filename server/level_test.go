package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"ringlog/internal/base/porttest"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// directoryAtLevel returns the data directory of a standalone broker that an older release has formatted.
func directoryAtLevel(t *testing.T, level meta.FeatureLevel) string {
	dir, id := t.TempDir(), identity{clusterID: "tTqpWdEeSP6Ylrk6T1tF7w", nodeID: 1, directoryID: [16]byte{1}, formatted: true, level: level}
	store, err := raftctl.Open(t.Context(), dir, raftctl.Options{NodeID: 1, ClusterID: id.clusterID, Create: true, Level: level, Generation: [16]byte{2}})
	mustSucceed(t, err)
	mustSucceed(t, errors.Join(store.Close(), id.write(dir), os.Mkdir(LogsDirectory(dir), 0o700)))
	return dir
}

// expectFormat checks the directory's format version and the feature level of its metadata. The node must be stopped.
func expectFormat(t *testing.T, after, dir string, want meta.FeatureLevel) {
	t.Helper()
	id, err := readIdentity(dir)
	mustSucceed(t, err)
	stored, err := raftctl.Inspect(raftctl.Path(dir))
	if mustSucceed(t, err); max(id.level, meta.LevelInitial) != want || stored.Image.Level() != want {
		t.Errorf("after %s: format %d and level %d, want %d", after, id.level, stored.Image.Level(), want)
	}
}

func TestNewDirectoryHasFormat7(t *testing.T) {
	dir := t.TempDir()
	stop(t, start(t, testConfig(t, dir)))
	expectFormat(t, "formatting", dir, 7)

	for level := meta.FeatureLevel(3); level <= meta.LevelMax; level++ {
		text, err := nodedir.ReadSmall(fmt.Sprintf("testdata/format-%d/%s", level, nodedir.Properties))
		id, parseErr := parseIdentity(text)
		if mustSucceed(t, errors.Join(err, parseErr)); id.level != level || id.text() != text {
			t.Errorf("level %d, written again:\n%s", id.level, id.text())
		}
	}
}

func TestOnlyASuccessfulStartupRaisesAStandaloneLevel(t *testing.T) {
	dir, second := directoryAtLevel(t, meta.LevelInitial), t.TempDir()
	config := disksConfig(t, "log.dirs="+dir+","+second)
	mustSucceed(t, os.Mkdir(filepath.Join(second, nodedir.LockName), 0o700)) // it cannot be locked
	if s, err := Start(t.Context(), config); err == nil {
		stop(t, s)
		t.Fatal("the broker started with an unusable new disk")
	}
	expectFormat(t, "a failed startup", dir, 1)

	mustSucceed(t, os.Remove(filepath.Join(second, nodedir.LockName)))
	s := start(t, config)
	fillTopic(t, s, "orders", 2, 1)
	stop(t, s)
	expectFormat(t, "adding a disk", dir, meta.LevelFloor)
}

func TestClusterStaysAtTheFloorUntilFinalized(t *testing.T) {
	t.Parallel()
	ports, dirs := porttest.Take(t, 2), []string{directoryAtLevel(t, 2), t.TempDir()}
	node := func(i int, disks string) Config {
		return disksConfig(t, fmt.Sprintf("node.id=%d log.dirs=%s%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%d", i+1, dirs[i], disks, ports[i], ports[0]))
	}
	stop(t, start(t, testConfig(t, dirs[0])))
	expectFormat(t, "a standalone run", dirs[0], meta.LevelFloor)
	founder := start(t, node(0, ""))

	stop(t, start(t, node(1, "")))
	expectFormat(t, "joining", dirs[1], meta.LevelFloor)
	withDisk := node(1, ","+t.TempDir())
	stop(t, start(t, withDisk))
	expectFormat(t, "adding a disk", dirs[1], meta.LevelFloor)
	mustSucceed(t, markForRejoin(dirs[1]))
	stop(t, start(t, withDisk))
	expectFormat(t, "rejoining", dirs[1], meta.LevelFloor)

	stop(t, founder)
	expectFormat(t, "becoming a cluster", dirs[0], meta.LevelFloor)
	_, err := RecoverCluster(t.Context(), dirs[0], copyOptions)
	mustSucceed(t, err)
	expectFormat(t, "recovery", dirs[0], meta.LevelFloor)
}

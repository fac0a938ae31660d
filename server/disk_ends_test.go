package server

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"ringlog/engine"
	"ringlog/replica"
)

func TestEndsMatchTheFixture(t *testing.T) {
	const fixture = "testdata/disks/ringlog.ends-1"
	want := diskEnds{{0xab, 1}: {Generation: 2, Offset: 41}}
	text, _ := os.ReadFile(fixture)
	if got, err := readEnds(fixture); err != nil || !maps.Equal(got, want) || want.text() != string(text) {
		t.Errorf("read %v, %v; wrote %q", got, err, want.text())
	}
	path := filepath.Join(t.TempDir(), "ends")
	for _, bad := range []string{"", "ringlog ends 2\n", endsHeader + "ab 2 41\n"} {
		mustSucceed(t, writeFile(path, bad))
		if _, err := readEnds(path); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestOnlyTheLockedDirectoryIsMarkedRejected(t *testing.T) {
	dir := t.TempDir()
	lock, err := lockDirectory(dir)
	mustSucceed(t, err)
	defer func() { _ = lock.release() }()
	mustSucceed(t, errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700)))
	err = markRejected(dir, lock)
	if entries, _ := os.ReadDir(dir); err == nil || len(entries) > 0 {
		t.Errorf("the mount point has %v: %v", entries, err)
	}
}

func TestLogFoundOlderLateRejectsItsDisk(t *testing.T) {
	t.Chdir(t.TempDir())
	config := disksConfig(t, "log.dirs=a metadata.log.dir=m")
	s := start(t, config)
	spec := engine.LogSpec{ID: engine.LogID{1}, Label: "t-0", Replica: replica.New(replica.Options{})}
	s.engine.ExpectEnd(0, spec.ID, engine.LogEnd{Generation: 9})
	if _, err := s.engine.Create(t.Context(), spec); !errors.Is(err, engine.ErrDiskOutdated) {
		t.Fatalf("got %v", err)
	}
	waitUntil(t, "the disk is offline", func() bool { return s.engine.Disks()[0].Err != nil && s.healthFacts().Disks[0].NeedsAccept })
	_ = s.Shutdown(t.Context()) // it may report the offline disk
	if layout, err := config.Layout(); err != nil || !errors.Is(layout.Disks[0].Err, errRejected) {
		t.Fatalf("a restart finds %+v, %v", layout, err)
	}
	mustSucceed(t, AcceptDiskCopies("a"))
	stop(t, start(t, config))
	if left, _ := filepath.Glob("m/" + endsPrefix + "*"); len(left) > 0 {
		t.Errorf("%v remains", left)
	}
}

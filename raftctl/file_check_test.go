package raftctl

import (
	"errors"
	"os"
	"testing"

	"ringlog/meta"
)

func TestRemovedFileIsWrittenAgain(t *testing.T) {
	dir := t.TempDir()
	c := startFresh(t, dir)
	startBroker(t, c)
	createTopic(t, c, "before", 1)
	if err := errors.Join(c.CheckFile(), os.Remove(Path(dir))); err != nil {
		t.Fatal(err)
	}
	createTopic(t, c, "unnoticed", 1)
	if err := errors.Join(c.CheckFile(), c.CheckFile()); err != nil {
		t.Fatal(err)
	}
	createTopic(t, c, "after", 1)
	want := c.Image()
	stop(t, c)
	sameMetadata(t, want, start(t, dir).Image())
}

func TestChangedFileIsAnError(t *testing.T) {
	for name, change := range map[string]func(path string) error{
		"replaced":  func(path string) error { return errors.Join(keepCopy(path, path+"~"), os.Rename(path+"~", path)) },
		"truncated": func(path string) error { return os.Truncate(path, 0) },
	} {
		dir := t.TempDir()
		c := startFresh(t, dir)
		if err := change(Path(dir)); err != nil {
			t.Fatal(err)
		}
		if err := c.CheckFile(); !errors.Is(err, ErrFileChanged) {
			t.Errorf("%s: got %v", name, err)
		}
		if err := c.Close(); (name == "truncated") != errors.Is(err, ErrFileChanged) {
			t.Errorf("%s: Close returns %v", name, err)
		}
	}
}

func TestNothingIsCommittedToAFileThatWasOverwritten(t *testing.T) {
	dir := t.TempDir()
	c := startFresh(t, dir)
	startBroker(t, c)
	backup, err := os.ReadFile(Path(dir))
	if err != nil {
		t.Fatal(err)
	}
	createTopic(t, c, "orders", 1)
	if err := os.WriteFile(Path(dir), backup, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.CheckFile(); !errors.Is(err, ErrFileChanged) {
		t.Errorf("the check returns %v", err)
	}
	if _, err := c.Propose(t.Context(), meta.FormatCluster{ClusterID: "any"}); !errors.Is(err, ErrFileChanged) {
		t.Errorf("a command returns %v", err)
	}
}

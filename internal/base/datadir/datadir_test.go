package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
)

func tree() fstest.MapFS {
	return fstest.MapFS{
		".snapshot/hourly/a": {}, ".zfs/snapshot/a": {}, "lost+found/#12": {}, "aquota.user": {},
		"a": {}, "sub/.snap/b": {}, "sub/b": {},
		"user/.snapshot": {}, "user/.snapshot.old/c": {}, "user/aquota.user/c": {},
	}
}

func files(t *testing.T, walk func(fs.FS, string, fs.WalkDirFunc) error, fsys fs.FS, root string) (names []string) {
	t.Helper()
	err := walk(fsys, root, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestWalk(t *testing.T) {
	for root, want := range map[string][]string{
		".":         {"a", "sub/b", "user/.snapshot", "user/.snapshot.old/c", "user/aquota.user/c"},
		".snapshot": {".snapshot/hourly/a"},
	} {
		if got := files(t, Walk, tree(), root); !slices.Equal(got, want) {
			t.Errorf("below %s: %q, want %q", root, got, want)
		}
	}
}

func TestRemoveAll(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	if err := errors.Join(os.CopyFS(dir, tree()), os.CopyFS(outside, fstest.MapFS{"kept": {}}), os.Symlink(outside, filepath.Join(dir, "link"))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"user", "missing"} {
		if err := RemoveAll(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	if RemoveAll(dir) == nil {
		t.Error("success was reported for a directory that is still there")
	}
	want := []string{".snapshot/hourly/a", ".zfs/snapshot/a", "aquota.user", "lost+found/#12", "sub/.snap/b"}
	if got := files(t, fs.WalkDir, os.DirFS(dir), "."); !slices.Equal(got, want) {
		t.Errorf("left: %q, want %q", got, want)
	}
	if got := files(t, fs.WalkDir, os.DirFS(outside), "."); len(got) != 1 {
		t.Error("a symbolic link was followed")
	}
}

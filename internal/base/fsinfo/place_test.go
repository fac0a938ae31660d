package fsinfo

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPlaceTellsACopyAtTheSamePath(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "logs")
	do := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	do(os.Mkdir(dir, 0o700))
	place, mount := Place(dir)
	do(os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	do(os.Rename(dir, dir+".old"))
	if p, m := Place(dir + ".old"); place == 0 || p != place || m != mount {
		t.Fatalf("after a rename, %x and %x became %x and %x", place, mount, p, m)
	}
	do(os.CopyFS(dir, os.DirFS(dir+".old")))
	if p, m := Place(dir); p == place || m == mount {
		t.Error("the copy has the original's place or mount")
	}
}

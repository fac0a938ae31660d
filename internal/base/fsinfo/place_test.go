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
	original := Place(dir)
	do(os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	if original == 0 || Place(dir) != original {
		t.Fatalf("place %x became %x", original, Place(dir))
	}
	do(os.Rename(dir, dir+".old"))
	do(os.CopyFS(dir, os.DirFS(dir+".old")))
	if Place(dir) == original {
		t.Error("the copy has the original's place")
	}
}

package storedir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"ringlog/engine/segment"
)

// version1 is the content of testdata/ringlog.store, which every later release must read.
var version1 = Catalog{
	"events":  {ID: ID{1}, RetentionMillis: 60_000, RetentionBytes: 1 << 20},
	"old":     {ID: ID{2}, Deleted: true},
	"raft.v1": {ID: ID{3}, Rewrite: &Rewrite{Batch: []byte("batch"), Start: 7}},
}

func TestCatalogOfVersion1(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(Catalog{}.Write(dir), version1.Write(dir)); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{dir, "testdata"} {
		if got, err := Read(dir); err != nil || !reflect.DeepEqual(got, version1) {
			t.Errorf("%s has %v: %v", dir, got, err)
		}
	}
}

func TestDamagedCatalogIsNeverMisread(t *testing.T) {
	intact, err := os.ReadFile(filepath.Join("testdata", CatalogName))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	read := func(content []byte) error {
		if err := os.WriteFile(filepath.Join(dir, CatalogName), content, fileMode); err != nil {
			t.Fatal(err)
		}
		_, err := Read(dir)
		return err
	}
	for i := range intact {
		flipped := bytes.Clone(intact)
		flipped[i] ^= 1
		for _, content := range [][]byte{intact[:i], flipped} {
			if err := read(content); !errors.Is(err, segment.ErrCorrupt) {
				t.Errorf("%q: %v", content, err)
			}
		}
	}
	if err := read(bytes.Replace(intact, []byte("store 1"), []byte("store 2"), 1)); !errors.Is(err, segment.ErrNewerFormat) {
		t.Errorf("version 2: %v", err)
	}
}

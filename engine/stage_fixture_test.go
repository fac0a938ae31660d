package engine

import (
	"archive/zip"
	"bytes"
	"flag"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// stagedFixture is the directory of a killed engine. Its last three batches are only in the staging file.
const stagedFixture = "testdata/staged-1.zip"

var writeStagedFixture = flag.Bool("write-staged-fixture", false, "write "+stagedFixture+"; never do this for a released format")

func TestStagingFixtureOpens(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.pass(time.Second)
	acknowledged := r.produceWithHungDevice(d, 3)
	if *writeStagedFixture {
		saveDisk(t, d.Kill(1), stagedFixture)
	}
	for skip, want := range map[string][]record.Batch{"": acknowledged, segment.StageName(0): nil} {
		r.startAfter(loadDisk(t, stagedFixture, skip))
		r.open()
		if found := r.readAll(2); len(acknowledged) != 3 || !slices.EqualFunc(found, want, sameBatch) {
			t.Errorf("without %q: found %d batches, want %d", skip, len(found), len(want))
		}
	}
}

func saveDisk(t *testing.T, d *crash.Disk, path string) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, name := range d.List() {
		if strings.HasSuffix(name, "/") {
			continue
		}
		content, err := d.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		file, err := archive.Create(name)
		if err == nil {
			_, err = file.Write(content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, out.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func loadDisk(t *testing.T, path, skip string) *crash.Disk {
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	d := crash.New(crash.Options{})
	for _, file := range archive.File {
		content, err := fs.ReadFile(archive, file.Name)
		if err == nil && file.Name != skip {
			err = d.WriteFile(file.Name, content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return d
}

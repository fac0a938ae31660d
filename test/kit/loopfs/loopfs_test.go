package loopfs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"ringlog/test/kit/testenv"
	"ringlog/test/kit/volume"
)

func TestMain(m *testing.M) {
	Isolate()
	os.Exit(m.Run())
}

// TestCutKeepsOnlyWhatWasDurable checks the instrument through the kernel: the loop device passes flushes on, and no cache
// outlives a cut.
func TestCutKeepsOnlyWhatWasDurable(t *testing.T) {
	RunCuts(t, testenv.Seed(), func(t *testing.T, disk *Disk) {
		path := filepath.Join(disk.Path, "file")
		for round := byte(1); disk.MoreCuts(); round++ {
			durable := bytes.Repeat([]byte{round}, 8192)
			writeDurably(t, path, durable)
			disk.Cut(func() {})
			writeDurably(t, path, []byte("after the cut"))
			disk.PowerOn()
			if found, err := os.ReadFile(path); !bytes.Equal(found, durable) {
				t.Fatalf("round %d: the file has %d bytes, beginning with %.16q: %v", round, len(found), found, err)
			}
		}
	})
}

func writeDurably(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{path, filepath.Dir(path)} {
		file, err := os.Open(path)
		if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyATornDirectoryOfXFSIsAKnownCase(t *testing.T) {
	const (
		directory = "XFS (loop1): Metadata corruption detected at __xfs_dir3_data_check+0x5c8/0x610, xfs_dir3_data block 0x78 \n"
		tree      = "XFS (loop1): Metadata CRC error detected at xfs_allocbt_read_verify+0x1a/0xd0, xfs_bnobt block 0x78 \n"
		failure   = "XFS (loop1): log mount/recovery failed: error -117\n"
	)
	torn := volume.Damage{Torn: []volume.Extent{{Offset: 0x78 * volume.SectorBytes, Bytes: 4096}}}
	tornBefore := volume.Damage{Torn: []volume.Extent{{Offset: 0x70 * volume.SectorBytes, Bytes: 4096}}}
	for name, test := range map[string]struct {
		damage    volume.Damage
		kernelLog string
		want      bool
	}{
		"torn directory":     {torn, directory + failure, true},
		"another block torn": {tornBefore, directory + failure, false},
		"another block type": {torn, tree + failure, false},
		"both block types":   {torn, directory + tree + failure, false},
		"no block is named":  {torn, failure, false},
	} {
		if got := hasTornDirectory(test.damage, test.kernelLog); got != test.want {
			t.Errorf("%s: recognized is %t", name, got)
		}
	}
}

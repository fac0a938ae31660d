package main

import (
	"encoding/hex"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/engine/journal"
	"ringlog/engine/segment"
)

func TestJournalEntriesOfADeletedOrTruncatedLogAreNotCopies(t *testing.T) {
	for _, file := range []string{journalFile, "shard-0.stage", "log.spill"} {
		r, n := &run{ledger: newLedger()}, &node{dir: t.TempDir(), disks: []string{"a"}}
		former, current := [16]byte{1}, [16]byte{2}
		var frames []byte
		for i, log := range [][16]byte{former, current, former, current, current} {
			var b journal.Builder
			b.Begin(make([]byte, journal.BlockBytes))
			b.Entry(journal.Entry{LogID: log, Gen: []uint64{1, 1, 1, 1, 0}[i]})
			b.Append([]byte(r.ledger.send(entry{partition: orders}).String()))
			frames = append(frames, b.Finish(journal.Header{Store: [16]byte{9}, Run: 1, Sequence: uint64(i + 1)})...)
		}
		logs := filepath.Join(n.dir, "a", "logs")
		dir := filepath.Join(logs, hex.EncodeToString(current[:]))
		manifest := segment.Manifest{Gen: 1, Label: orders.String(), Segments: make([]segment.Summary, 1)}
		if err := errors.Join(emptyDir(dir), os.WriteFile(filepath.Join(dir, manifestFile), manifest.Encode(), 0o600),
			os.WriteFile(filepath.Join(logs, file), frames, 0o600)); err != nil {
			t.Fatal(err)
		}
		if got, want := r.copies([]*node{n}), (marks{1: true, 3: true}); !maps.Equal(got, want) {
			t.Errorf("%s: copies %v, want %v", file, got, want)
		}
	}
}

// Compaction has removed a key from the disk in use, and then an older disk takes its place.
func TestOlderDiskBringsBackACompactedKey(t *testing.T) {
	n := &node{Node: new(devcluster.Node), dir: t.TempDir(), disks: []string{"a"}}
	r := &run{ledger: newLedger(), nodes: []*node{n}, plan: Plan{Topics: []Topic{{Compacted: true}}}}
	value := r.ledger.send(entry{partition: orders, key: "key"})
	tombstone := r.ledger.send(entry{partition: orders, key: "key", deletes: true})
	r.ledger.acknowledge(value, 0, true)
	r.ledger.acknowledge(tombstone, 1, true)

	var b journal.Builder
	b.Begin(make([]byte, journal.BlockBytes))
	log := [16]byte{1}
	b.Entry(journal.Entry{LogID: log})
	b.Append([]byte(value.String()))
	disk := filepath.Join(n.dir, "a")
	logs := filepath.Join(disk+unmountedSuffix, "logs")
	dir := filepath.Join(logs, hex.EncodeToString(log[:]))
	manifest := segment.Manifest{Label: orders.String(), Segments: make([]segment.Summary, 1)}
	if err := errors.Join(emptyDir(disk), emptyDir(dir), os.WriteFile(filepath.Join(dir, manifestFile), manifest.Encode(), 0o600),
		os.WriteFile(filepath.Join(logs, journalFile), b.Finish(journal.Header{Store: [16]byte{9}, Run: 1, Sequence: 1}), 0o600),
		r.destroy(r.nodes, func(n *node) error { return mount(n, disk) })); err != nil {
		t.Fatal(err)
	}
	if !r.ledger.entries[tombstone].excused {
		t.Error("the tombstone counts as lost")
	}
}

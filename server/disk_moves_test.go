package server

import (
	"os"
	"path/filepath"
	"testing"

	"ringlog/engine/segment"
	"ringlog/meta"
)

func TestInterruptedMoveCountsAsALog(t *testing.T) {
	id := meta.LogID{1}
	for _, c := range []struct {
		state          segment.MoveState
		file           string
		holds, present bool
	}{
		{segment.MoveRetired, segment.ManifestName, true, true},
		{segment.MoveFuture, segment.ManifestName, true, true},
		{segment.MoveFuture, "0.log", true, false},
		{segment.MoveStale, segment.ManifestName, false, false},
	} {
		root := t.TempDir()
		dir := filepath.Join(LogsDirectory(root), segment.MoveName{LogID: id, State: c.state}.String())
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, c.file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if p, err := probeDirectory(root); err != nil || p.logs != c.holds {
			t.Errorf("%+v: the disk holds logs: %t, %v", c, p.logs, err)
		}
		if layout := (Layout{Disks: []Disk{{Path: root}}}); layout.movingLogs()[id] != c.present {
			t.Errorf("%+v: wrong for a cluster recovery", c)
		}
	}
}

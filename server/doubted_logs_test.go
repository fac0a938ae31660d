package server

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

func TestDoubtedLogsFixture(t *testing.T) {
	first, second, dir := meta.LogID{1}, meta.LogID{15: 0xff}, t.TempDir()
	logs, err := nodedir.ReadIDs("testdata", nodedir.DoubtedLogs)
	if err != nil || !maps.Equal(logs, map[meta.LogID]bool{first: true, second: true}) {
		t.Errorf("read %v: %v", logs, err)
	}
	err = nodedir.WriteIDs(dir, nodedir.DoubtedLogs, []meta.LogID{first, {}, second})
	got, gotErr := os.ReadFile(filepath.Join(dir, nodedir.DoubtedLogs))
	want, wantErr := os.ReadFile(filepath.Join("testdata", nodedir.DoubtedLogs))
	if err := errors.Join(err, gotErr, wantErr); err != nil || !bytes.Equal(got, want) {
		t.Errorf("wrote %q: %v", got, err)
	}
}

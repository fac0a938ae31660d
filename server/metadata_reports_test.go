package server

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

func TestConflictFilesOfVersion1OpenAndNewerOnesDoNot(t *testing.T) {
	dir := t.TempDir()
	mustSucceed(t, os.CopyFS(dir, os.DirFS("testdata/conflict-1")))
	s := unstartedServer(t, dir)
	for range 2 { // the second round reads what the first has written
		reports, err := s.metadata.loadConflictReports()
		if err != nil || len(reports) != 1 || reports[0].NodeID != 3 || reports[0].Epoch != 5 || reports[0].Generation[0] != 9 || !reports[0].Withdrawal.AllACLs {
			t.Fatalf("%+v, %v", reports, err)
		}
		c, err := readConflict(dir, nodedir.Replaced)
		if err != nil || c.State != "7-ab" || len(c.Copies) != 1 || len(c.Differences) != 1 || c.Differences[0].Name != "alice" {
			t.Fatalf("%+v, %v", c, err)
		}
		mustSucceed(t, errors.Join(s.metadata.applyConflictReports(reports), c.write(dir)))
	}
	for _, name := range []string{nodedir.Reports, nodedir.Replaced} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		mustSucceed(t, errors.Join(err, os.WriteFile(filepath.Join(dir, name), bytes.Replace(text, []byte(`"version":1`), []byte(`"version":2`), 1), 0o600)))
	}
	if _, err := s.metadata.loadConflictReports(); !errors.Is(err, meta.ErrNewerFormat) || !errors.Is(s.metadata.loadReplaced(), meta.ErrNewerFormat) {
		t.Errorf("newer files: %v, %v", err, s.metadata.loadReplaced())
	}
}

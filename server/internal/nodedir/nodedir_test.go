package nodedir

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/meta"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRulesOfEachEntry(t *testing.T) {
	describe := func(name string) string {
		words := []string{map[bool]string{true: "data", false: "ignored"}[IsData(name)]}
		switch {
		case MovesWithMetadata(name):
			words = append(words, "moves")
		case LeavesWithMetadata(name, true):
			words = append(words, "deleted")
		case LeavesWithMetadata(name, false):
			words = append(words, "stays on a disk")
		}
		if IsData(name) != IsDiskData(name) {
			words = append(words, "not on a disk")
		}
		return strings.Join(words, ", ")
	}
	for want, names := range map[string]string{
		"ignored": "ringlog.lock ringlog.properties.new ringlog.replace ringlog.expiry.new ringlog.moved ringlog.moved.new ringlog.security.new " +
			"ringlog.before-move ringlog.incoming-1 .gitkeep .gitignore .keep .DS_Store",
		"ignored, moves":           "ringlog.expiry ringlog.keystores kerberos.replay kerberos.replay.state",
		"ignored, stays on a disk": "ringlog.medium ringlog.security",
		"data":                     "ringlog.properties ringlog.disk ringlog.accept ringlog.outdated-1 logs ringlog.properties.damaged-1 doubted-logs.new ringlog.history.new notes.txt",
		"data, not on a disk":      "ringlog.disk.new ringlog.incoming ringlog.rejected ringlog.accepted",
		"data, deleted":            "ringlog.seal",
		"data, stays on a disk":    "ringlog.locations ringlog.history",
		"data, moves": "metadata.db metadata.db.before-rejoin.2 metadata.conflict metadata.conflict.new metadata.discard-7-ab metadata.replaced metadata.reports metadata.lost " +
			"metadata.restored metadata.new-id-x rejoin ringlog.ends-01 ringlog.moves left-over-logs uncompared-logs doubted-logs foreign-deletions",
	} {
		for name := range strings.FieldsSeq(names) {
			if got := describe(name); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		}
	}
}

// The page has a row for each entry, except unfinished writes and what outsiders leave.
func TestFormatPageListsTheEntries(t *testing.T) {
	page, err := os.ReadFile("../../../docs/internals/format/directory.md")
	must(t, err)
	places := map[place]string{inMetadata: "Metadata", onDisks: "Disks", everywhere: "All"}
	writers := map[writer]string{byNode: "Node", byCommand: "Command", byOldNode: "0.4.0"}
	listed := map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`/]+)/?` \\| (\\w+) \\| ([\\w.]+) \\| (\\w+) \\|").FindAllStringSubmatch(string(page), -1) {
		e := lookUp(row[1])
		if listed[e.name] = true; e.name == "" || places[e.in] != row[2] || writers[e.writer] != row[3] || (e.atMove == moves) != (row[4] == "Yes") {
			t.Errorf("the page has %s, the table %+v", row[0], e)
		}
	}
	for _, e := range entries {
		if unfinished := strings.HasSuffix(e.name, Unfinished) || e.name == "metadata.*"; !listed[e.name] && !unfinished && e.writer != byOutsider {
			t.Errorf("the page lacks %s", e.name)
		}
	}
}

func TestNothingIsWrittenToAnEmptyMountPoint(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	must(t, Make(path))
	dir, err := Lock(path)
	must(t, err)
	defer dir.Release()
	must(t, errors.Join(dir.Replace(Lost, ""), os.Rename(path, path+".unmounted"), os.Mkdir(path, 0o700)))
	for _, d := range []*Dir{dir, nil} {
		for _, err := range []error{d.Replace(Lost, ""), d.Remove(Lost), d.WriteIDs(DoubtedLogs, []meta.LogID{{1}})} {
			if !errors.Is(err, ErrGone) {
				t.Errorf("got %v", err)
			}
		}
	}
	if files, err := os.ReadDir(path); err != nil || len(files) > 0 {
		t.Errorf("the mount point has %v: %v", files, err)
	}
}

func TestWritersDifferWhenAFileCannotBeReplaced(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	must(t, os.MkdirAll(filepath.Join(path+Unfinished, "in-the-way"), 0o700))
	if err := ReplaceOrOverwrite(dir, "file", "new"); err == nil {
		t.Error("a file was created in place, where a crash could leave it empty")
	}
	for want, replace := range map[string]func(dir, name, text string) error{"previous": ReplaceFile, "newvious": ReplaceOrOverwrite, "new": ReplaceOrEmpty} {
		must(t, WriteFile(path, "previous"))
		err := replace(dir, "file", "new")
		if got, _ := ReadSmall(path); got != want || (err != nil) != (want == "previous") {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}

func TestUnchangedFileIsSyncedOnARetry(t *testing.T) {
	dir, failure := t.TempDir(), errors.New("fsync failed")
	must(t, os.WriteFile(filepath.Join(dir, Security), []byte("text"), 0o600))
	if err := overwriteExisting(dir, Security, "text", func(*os.File) error { return failure }); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
}

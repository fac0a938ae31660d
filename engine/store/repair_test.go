package store

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/engine/segment"
	"ringlog/engine/storedir"
)

// segments returns the paths of the log's segment files in offset order.
func (l *Log) segments() []string {
	paths, _ := filepath.Glob(l.path("[0-9]*" + segment.LogSuffix)) // the pattern is valid
	return paths
}

// editAt passes edit the content of a file and the position of text in it, and stores the result.
func editAt(path, text string, edit func(content []byte, at int) []byte) error {
	content, err := os.ReadFile(path)
	at := bytes.Index(content, []byte(text))
	if err != nil || at < 0 {
		return errors.Join(err, errors.New("the file lacks "+text))
	}
	return os.WriteFile(path, edit(content, at), 0o600)
}

func shorten(content []byte, at int) []byte  { return content[:at+len("record")] }
func zeroTail(content []byte, at int) []byte { clear(content[at:]); return content }

// shortenLastRecord makes the last segment of a closed log end inside the record that begins with text.
func shortenLastRecord(l *Log, text string) error {
	segments := l.segments()
	return editAt(segments[len(segments)-1], text, shorten)
}

// readFiles returns the content of the files below dir whose paths contain part.
func readFiles(t *testing.T, dir, part string) map[string]string {
	files := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.Contains(path[len(dir):], part) {
			var content []byte
			content, err = os.ReadFile(path)
			files[path] = string(content)
		}
		return err
	}))
	return files
}

// fillSegments appends "record0" to "record8", three to a segment, and returns them.
func fillSegments(t *testing.T, l *Log) (words []string) {
	must(t, l.SetRetention(t.Context(), 0, segmentsPerRetention*segmentBytesMin))
	for i := range 9 {
		words = append(words, fmt.Sprint("record", i, strings.Repeat("x", map[bool]int{true: segmentBytesMin * 2 / 3}[i%3 == 0])))
		appendWords(t, l, words[i])
	}
	return words
}

func TestRepairAcceptsAShortenedLog(t *testing.T) {
	for name, c := range map[string]struct {
		damage     func(segments []string) error
		start, end int64
		saved      string
	}{
		"last bytes lost":      {func(s []string) error { return editAt(s[2], "record8", shorten) }, 0, 8, "record"},
		"tail zeroed":          {func(s []string) error { return editAt(s[2], "record7", zeroTail) }, 0, 7, ""},
		"last record corrupt":  {func(s []string) error { return replaceText(s[2], "record8", "rec0rd8") }, 1, 8, "rec0rd8"},
		"last segment lost":    {func(s []string) error { return os.Remove(s[2]) }, 0, 6, ""},
		"last segment emptied": {func(s []string) error { return os.Truncate(s[2], 0) }, 0, 6, ""},
		"two segments lost":    {func(s []string) error { return errors.Join(os.Remove(s[1]), os.Remove(s[2])) }, 0, 3, ""},
		"two segments cut":     {func(s []string) error { return errors.Join(editAt(s[1], "record5", shorten), os.Remove(s[2])) }, 0, 5, "record"},
		"start lost":           {func(s []string) error { return os.Remove(s[2]) }, 7, 7, ""},
		"manifest lost":        {func(s []string) error { return os.Remove(filepath.Join(filepath.Dir(s[0]), segment.ManifestName)) }, 0, 9, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, dir := t.Context(), t.TempDir()
			s, l := openEvents(t, dir)
			words := fillSegments(t, l)
			must(t, s.Close())
			segments := l.segments()
			s, l = openEvents(t, dir)
			must(t, errors.Join(l.TrimFront(ctx, c.start), s.Close(), c.damage(segments)))

			s, err := Open(ctx, dir, quiet)
			must(t, err)
			defer s.Close()
			if l, err = s.OpenLog("events"); err == nil {
				_, err = collect(l.Read(ctx, c.start))
			}
			expectError(t, err, ErrCorrupt)
			for range 2 {
				if end, err := s.Repair(ctx, "events"); end != c.end || err != nil {
					t.Fatalf("the log ends at %d, want %d: %v", end, c.end, err)
				}
			}
			if saved := fmt.Sprint(readFiles(t, dir, "salvage-")); !strings.Contains(saved, c.saved) {
				t.Errorf("the saved files lack %q: %.500q", c.saved, saved)
			}
			l, err = s.OpenLog("events")
			must(t, err)
			must(t, l.AppendAt(ctx, c.end, []byte("next")))
			want := strings.Join(words[c.start:c.end], " ") + " next"
			expectWords(t, l, c.start, want)
			must(t, s.Close())
			_, l = openEvents(t, dir)
			expectWords(t, l, c.start, want)
		})
	}
}

func TestRepairKeepsWhatFollowsAShortenedSegment(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	words := fillSegments(t, l)
	must(t, errors.Join(s.Close(), editAt(l.segments()[0], "record2", shorten)))
	s, l = openEvents(t, dir)
	if end, err := s.Repair(ctx, "events"); end != 9 || err != nil {
		t.Fatalf("the log ends at %d: %v", end, err)
	}
	for range 2 {
		for offset, word := range words {
			if r, err := l.Get(ctx, int64(offset)); offset == 2 {
				expectError(t, err, ErrCorrupt)
			} else if err != nil || string(r.Value) != word {
				t.Fatalf("offset %d has %.10q: %v", offset, r.Value, err)
			}
		}
		must(t, s.Close())
		s, l = openEvents(t, dir)
	}
}

func TestRepairAfterARenameRemovesNothingUnsaved(t *testing.T) {
	t.Parallel()
	ctx, parent := t.Context(), t.TempDir()
	dir, renamed := filepath.Join(parent, "old"), filepath.Join(parent, "new")
	s, l := openEvents(t, dir)
	appendWords(t, l, "record0")
	appendWords(t, l, "record1")
	must(t, errors.Join(s.Close(), replaceText(l.path(firstSegment), "record1", "rec0rd1")))
	s, err := Open(ctx, dir, quiet)
	must(t, err)
	defer s.Close()
	must(t, os.Rename(dir, renamed))
	expectError(t, errorOf(s.Repair(ctx, "events")), fs.ErrNotExist)
	must(t, s.Close())

	s, err = Open(ctx, renamed, quiet)
	must(t, err)
	defer s.Close()
	if end, err := s.Repair(ctx, "events"); end != 1 || err != nil {
		t.Fatalf("the log ends at %d: %v", end, err)
	}
	if saved := fmt.Sprint(readFiles(t, renamed, "salvage-")); !strings.Contains(saved, "rec0rd1") {
		t.Errorf("the saved files lack the corrupt record: %.500q", saved)
	}
}

func TestRepairLeavesAnIntactLogUnchanged(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	appendWords(t, l, "a b")
	must(t, s.Close())
	s, l = openEvents(t, dir)
	before := readFiles(t, dir, l.id.String())
	if end, err := s.Repair(ctx, "events"); end != 2 || err != nil || !maps.Equal(before, readFiles(t, dir, l.id.String())) {
		t.Fatalf("the log ends at %d, or its files have changed: %v", end, err)
	}
	expectError(t, errorOf(s.Repair(ctx, "other")), ErrNotFound)
}

func TestRepairRejectsWhatItCannotAccept(t *testing.T) {
	for name, damage := range map[string]func(*Log) error{
		"directory lost": func(l *Log) error { return os.RemoveAll(l.path()) },
		"manifest outdated": func(l *Log) error {
			return os.Rename(l.path(firstSegment), l.path(segment.PassName(0, 1, segment.LogSuffix)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, dir := t.Context(), t.TempDir()
			s, l := openEvents(t, dir)
			appendWords(t, l, "a b")
			must(t, errors.Join(s.Close(), damage(l)))
			before := readFiles(t, dir, l.id.String()+"/")
			s, err := Open(ctx, dir, quiet)
			must(t, err)
			defer s.Close()
			expectError(t, errorOf(s.Repair(ctx, "events")), ErrCorrupt)
			if !maps.Equal(before, readFiles(t, dir, l.id.String()+"/")) {
				t.Error("the files have changed")
			}
			must(t, s.DeleteLog(ctx, "events"))
		})
	}
}

// copyOpen copies the directory of an idle store, which gives the state after a kill.
func copyOpen(t *testing.T, s *Store) (dir string) {
	dir = t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(s.catalog.dir)))
	return dir
}

func TestRepairUsesTheWriteAheadLog(t *testing.T) {
	for name, c := range map[string]struct {
		lost         func(l *Log) string
		words, saved string
	}{
		"segment lost":         {func(l *Log) string { return filepath.Join(l.id.String(), firstSegment) }, "", "journaled"},
		"write-ahead log lost": {func(*Log) string { return segment.JournalName(0) }, "stored", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, dir := t.Context(), t.TempDir()
			s, l := openEvents(t, dir)
			appendWords(t, l, "stored")
			must(t, s.Close())
			s, l = openEvents(t, dir)
			appendWords(t, l, "journaled")
			dir = copyOpen(t, s)
			must(t, os.Remove(filepath.Join(dir, storedir.LogsName, c.lost(l))))

			s, err := Open(ctx, dir, quiet)
			must(t, err)
			defer s.Close()
			expectError(t, errorOf(s.OpenLog("events")), ErrCorrupt)
			must(t, errorOf(s.Repair(ctx, "events")))
			if saved := fmt.Sprint(readFiles(t, dir, "salvage-")); !strings.Contains(saved, c.saved) {
				t.Errorf("the saved files lack %q: %q", c.saved, saved)
			}
			l, err = s.OpenLog("events")
			must(t, err)
			appendWords(t, l, "next")
			want, err := collect(l.Read(ctx, 0))
			if err != nil || !strings.HasPrefix(want[0], c.words) {
				t.Fatalf("the log has %q: %v", want, err)
			}
			_, l = openEvents(t, copyOpen(t, s))
			expectWords(t, l, 0, strings.Join(want, " "))
		})
	}
}

func TestRepairOfALogThatIsDamagedWhileOpen(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	for i := range 3 {
		appendWords(t, l, fmt.Sprint("record", i))
	}
	must(t, s.Close())
	s, l = openEvents(t, dir)
	must(t, errors.Join(shortenLastRecord(l, "record2"), errorOf(s.Repair(ctx, "events"))))
	appendWords(t, l, "next")
	must(t, s.Close())
	s, l = openEvents(t, dir)
	expectWords(t, l, 0, "record0 record1 next")

	must(t, os.Remove(l.path(firstSegment))) // the engine can still read it
	expectError(t, errorOf(s.Repair(ctx, "events")), ErrCorrupt)
}

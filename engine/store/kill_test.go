package store

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/engine/storedir"
	"ringlog/test/kit/testenv"
)

// writerVariable makes the test binary write to the store in a directory until it is killed.
const writerVariable = "RINGLOG_TEST_STORE_WRITER"

var writerLogs = []string{"plain", "truncated", "temporary", "repaired", resetLog}

func valueAt(offset int64) []byte {
	return fmt.Append(nil, offset, strings.Repeat("x", int(offset*offset%9000)))
}

// write calls promise with an end below which the log must keep every record, until a call fails.
func write(ctx context.Context, s *Store, name string, promise func(name string, end int64)) error {
	if name == resetLog {
		return writeResets(ctx, s, promise)
	}
	if _, err := s.Repair(ctx, name); err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	for {
		l, err := s.CreateLog(ctx, name)
		if err != nil {
			return err
		}
		_, end := l.Offsets()
		if err = l.AppendAt(ctx, end, valueAt(end), valueAt(end+1), valueAt(end+2)); err != nil {
			return err
		}
		switch name {
		case "plain", "repaired":
			promise(name, end+3)
		case "truncated":
			promise(name, end+2)
			err = l.Truncate(ctx, end+2)
		default:
			err = s.DeleteLog(ctx, name)
		}
		if err != nil {
			return err
		}
	}
}

// resetLog goes through numbered rounds: a Reset to the offset round^1, and an append of four records that have the round
// as their value. So it is reset below its start and into its records in turn. A new log is in round 1.
const resetLog = "reset"

// resetProgress returns twice the round, plus one if its records are there.
func resetProgress(l *Log) (round, progress int64) {
	start, end := l.Offsets()
	return start ^ 1, 2*(start^1) + min(end-start, 1)
}

func writeResets(ctx context.Context, s *Store, promise func(name string, progress int64)) error {
	l, err := s.CreateLog(ctx, resetLog)
	for err == nil {
		round, progress := resetProgress(l)
		promise(resetLog, progress)
		if value := fmt.Append(nil, round); progress%2 == 0 {
			err = l.AppendAt(ctx, round^1, value, value, value, value)
		} else {
			err = l.Reset(ctx, (round+1)^1)
		}
	}
	return err
}

func expectResets(t *testing.T, l *Log, promised int64) {
	round, progress := resetProgress(l)
	if progress < promised {
		t.Fatalf("the resets are at step %d, and step %d was acknowledged", progress, promised)
	}
	expectWords(t, l, round^1, strings.Repeat(fmt.Sprint(round, " "), 4*int(progress%2)))
	if r, err := l.Get(t.Context(), (round^1)+3); progress%2 == 0 {
		expectError(t, err, ErrOutOfRange)
	} else if err != nil || string(r.Value) != fmt.Sprint(round) {
		t.Fatalf("the last record of round %d is %q: %v", round, r.Value, err)
	}
}

func runWriter(dir string) {
	s, err := Open(context.Background(), dir, quiet)
	if err != nil {
		panic(err)
	}
	// The kill always interrupts two creations.
	created, begun := s.newLog("created", storedir.Entry{ID: storedir.ID{1}}), s.newLog("begun", storedir.Entry{ID: storedir.ID{2}})
	if err := errors.Join(created.open(s.engine.Create, storedir.Entry{}), os.Mkdir(begun.path(), 0o700)); err != nil {
		panic(err)
	}
	for _, name := range writerLogs {
		go func() {
			panic(write(context.Background(), s, name, func(name string, end int64) { fmt.Println(name, end) }))
		}()
	}
	select {}
}

// killWriter kills a writer after so many truncations, and adds its promises to ends.
func killWriter(t *testing.T, dir string, truncations int, ends map[string]int64) {
	writer := exec.CommandContext(t.Context(), os.Args[0])
	writer.Env, writer.Stderr = append(os.Environ(), writerVariable+"="+dir), os.Stderr
	output, err := writer.StdoutPipe()
	must(t, errors.Join(err, writer.Start()))
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var name string
		var end int64
		must(t, errorOf(fmt.Sscan(lines.Text(), &name, &end)))
		if ends[name] = end; name == "truncated" {
			truncations--
		} else if truncations <= 0 && name == "plain" {
			_ = writer.Process.Kill() // it may have ended already
		}
	}
	if err := writer.Wait(); writer.ProcessState.Exited() {
		t.Fatalf("the writer has failed: %v", err)
	}
}

func expectPromises(t *testing.T, dir string, ends map[string]int64) {
	s, err := Open(t.Context(), dir, quiet)
	must(t, err)
	defer s.Close() // after a failure, so that the file system can be unmounted
	if _, err := s.Repair(t.Context(), "repaired"); !errors.Is(err, ErrNotFound) {
		must(t, err)
	}
	for _, name := range writerLogs {
		l, err := s.CreateLog(t.Context(), name)
		must(t, err)
		if name == resetLog {
			expectResets(t, l, ends[name])
			continue
		}
		var count int64
		for r, err := range l.Read(t.Context(), 0) {
			if err != nil || string(r.Value) != string(valueAt(count)) {
				t.Fatalf("offset %d of %s has %.20q: %v", count, name, r.Value, err)
			}
			count++
		}
		if count < ends[name] || name != "truncated" && count%3 != 0 {
			t.Fatalf("%s ends at %d, and %d records were acknowledged", name, count, ends[name])
		}
	}
	// The next writer has to repair this log, and may be killed meanwhile.
	l, err := s.OpenLog("repaired")
	must(t, err)
	_, ends["repaired"] = l.Offsets()
	appendWords(t, l, "record-that-is-lost")
	must(t, errors.Join(s.Close(), shortenLastRecord(l, "record-that-is-lost")))
}

func TestKilledWriterLosesNothing(t *testing.T) {
	t.Parallel()
	dir, ends, random := t.TempDir(), map[string]int64{}, rand.New(rand.NewPCG(testenv.Seed(), 0))
	for round := range testenv.Volume(4, 50) {
		if killWriter(t, dir, 1+random.IntN(4), ends); round%2 == 1 { // the others recover in the next writer
			expectPromises(t, dir, ends)
		}
	}
}

func TestJournalLostAfterACrashIsAnErrorUntilAccepted(t *testing.T) {
	t.Parallel()
	for _, damage := range []func(journal, checkpoint string) error{
		func(journal, _ string) error { return os.Remove(journal) },
		func(journal, _ string) error { return os.Truncate(journal, 8192) },
		func(journal, checkpoint string) error { return errors.Join(os.Remove(journal), os.Remove(checkpoint)) },
	} {
		dir := t.TempDir()
		root := filepath.Join(dir, storedir.LogsName)
		openPlain := func() error {
			s, err := Open(t.Context(), dir, quiet)
			if err != nil {
				return err
			}
			return errors.Join(errorOf(s.OpenLog("plain")), s.Close())
		}
		killWriter(t, dir, 0, map[string]int64{})
		must(t, damage(filepath.Join(root, segment.JournalName(0)), filepath.Join(root, segment.CheckpointName(0))))
		if err := openPlain(); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), engine.AcceptEndsName) {
			t.Fatal(err)
		}
		must(t, os.WriteFile(filepath.Join(root, engine.AcceptEndsName), nil, 0o600))
		// A checkpoint before the kill may prove that records are lost, which only Repair accepts.
		if err := openPlain(); err != nil && strings.Contains(err.Error(), "Store.Repair") {
			s, err := Open(t.Context(), dir, quiet)
			must(t, err)
			must(t, errors.Join(errorOf(s.Repair(t.Context(), "plain")), s.Close()))
		}
		must(t, openPlain())
	}
}

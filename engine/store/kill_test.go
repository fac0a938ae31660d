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
	"sync"
	"testing"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/internal/storedir"
	"ringlog/internal/testkit/loopfs"
	"ringlog/internal/testkit/testenv"
)

// writerVariable makes the test binary write to the store in a directory until it is killed.
const writerVariable = "RINGLOG_TEST_STORE_WRITER"

var writerLogs = []string{"plain", "truncated", "temporary"}

func valueAt(offset int64) []byte {
	return fmt.Append(nil, offset, strings.Repeat("x", int(offset*offset%9000)))
}

// write calls promise with an end below which the log must keep every record, until a call fails.
func write(ctx context.Context, s *Store, name string, promise func(name string, end int64)) error {
	for {
		l, err := s.CreateLog(ctx, name)
		if err != nil {
			return err
		}
		_, end := l.Offsets()
		if _, err = l.Append(ctx, valueAt(end), valueAt(end+1), valueAt(end+2)); err != nil {
			return err
		}
		switch name {
		case "plain":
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
		} else if truncations <= 0 {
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
	for _, name := range writerLogs {
		l, err := s.CreateLog(t.Context(), name)
		must(t, err)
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
	must(t, s.Close())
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
		must(t, errors.Join(os.WriteFile(filepath.Join(root, engine.AcceptEndsName), nil, 0o600), openPlain()))
	}
}

func TestPowerCutLosesNothing(t *testing.T) {
	t.Parallel()
	disk, ends, random := loopfs.New(t, loopfs.Ext4, 512<<20), map[string]int64{}, rand.New(rand.NewPCG(testenv.Seed(), 0))
	dir := filepath.Join(disk.Path, "store")
	for range testenv.Volume(2, 50) {
		s, err := Open(t.Context(), dir, quiet)
		must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		var mutex sync.Mutex
		var writers sync.WaitGroup
		left := 1 + random.IntN(100)
		for _, name := range writerLogs {
			writers.Go(func() {
				err := write(ctx, s, name, func(name string, end int64) {
					mutex.Lock()
					defer mutex.Unlock()
					if left--; left >= 0 { // a response during the cut is no promise
						ends[name] = end
					} else if left == -1 {
						cancel()
						if err := disk.Cut(); err != nil {
							t.Error(err)
						}
					}
				})
				if ctx.Err() == nil {
					t.Error(err)
					cancel()
				}
			})
		}
		writers.Wait()
		cancel()
		_ = s.Close() // it fails with the disk
		disk.Remount()
		expectPromises(t, dir, ends)
	}
}

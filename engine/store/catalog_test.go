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
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/engine/storedir"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/testenv"
)

// whileCommitting holds back the catalog until so many of the calls wait in one group, and returns their errors.
func whileCommitting(s *Store, waiting int, calls ...func() error) []error {
	c, errs := &s.catalog, make([]error, len(calls))
	var group sync.WaitGroup
	c.committing.Lock()
	for i, call := range calls {
		group.Go(func() { errs[i] = call() })
	}
	for joined := 0; joined < waiting; runtime.Gosched() {
		c.mutex.Lock()
		if c.next != nil {
			joined = len(c.next.changes)
		}
		c.mutex.Unlock()
	}
	c.committing.Unlock()
	group.Wait()
	return errs
}

func TestConcurrentCreationsAndDeletionsShareACommit(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, _ := openEvents(t, dir)
	calls := []func() error{func() error { return s.DeleteLog(ctx, "events") }}
	logs := make([]*Log, 6)
	for i := range logs {
		calls = append(calls, func() (err error) {
			logs[i], err = s.CreateLog(ctx, fmt.Sprint(i/2))
			return err
		})
	}
	must(t, errors.Join(whileCommitting(s, 4, calls...)...))
	catalog, err := storedir.Read(dir)
	if err != nil || !catalog["events"].Deleted {
		t.Fatalf("the catalog is %v: %v", catalog, err)
	}
	for i, l := range logs {
		if l != logs[i^1] || catalog[l.name].ID != storedir.ID(l.id) {
			t.Errorf("log %s was created twice, or is not listed", l.name)
		}
	}
}

func TestLargeChangeDoesNotFailADeletionOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk := loopfs.New(t, loopfs.Ext4, 40<<20)
	s, _ := openEvents(t, filepath.Join(disk.Path, "store"))
	large := storedir.Entry{Rewrite: &storedir.Rewrite{Batch: make([]byte, 16<<20)}}
	errs := whileCommitting(s, 2, func() error { return s.catalog.put("large", large) }, func() error { return s.DeleteLog(t.Context(), "events") })
	expectError(t, errs[0], ErrNoSpace)
	must(t, errs[1])
	if usage := diskUsage(t, disk.Path); usage > 24<<20 {
		t.Errorf("the failed change has left the store with %d bytes", usage)
	}
}

const (
	churnVariable = "RINGLOG_TEST_STORE_CHURN"
	churnWorkers  = 8
)

// churnSteps has the last step that each worker has completed, or 0.
type churnSteps [churnWorkers]int

func churnName(worker, step int) string { return fmt.Sprint(worker, "-", step) }

// churn lets workers create and delete logs until report returns false. Each step creates one and deletes the last but one.
func churn(ctx context.Context, s *Store, report func(worker, step int) bool) error {
	var workers errgroup.Group
	for worker := range churnWorkers {
		workers.Go(func() error {
			for step := 1; ; step++ {
				l, err := s.CreateLog(ctx, churnName(worker, step))
				if err == nil {
					err = errors.Join(errorOf(l.Append(ctx, []byte(l.name))), l.SetRetention(ctx, time.Hour, 0))
				}
				if err == nil && step > 2 {
					err = s.DeleteLog(ctx, churnName(worker, step-2))
				}
				if err != nil || !report(worker, step) {
					return err
				}
			}
		})
	}
	return workers.Wait()
}

// expectChurn checks a store in which each worker may have begun one more step, and deletes its logs.
func expectChurn(t *testing.T, dir string, steps churnSteps) {
	s, err := Open(t.Context(), dir, quiet)
	must(t, err)
	names, err := s.ListLogs()
	must(t, err)
	for worker, step := range steps {
		if name := churnName(worker, step); step > 0 && !slices.Contains(names, name) {
			t.Fatalf("log %s is lost", name)
		}
	}
	for _, name := range names {
		var worker, step int
		must(t, errorOf(fmt.Sscanf(name, "%d-%d", &worker, &step)))
		l, err := s.OpenLog(name)
		must(t, err)
		if step <= steps[worker] {
			expectWords(t, l, 0, name)
			if entry := s.catalog.entry(name); step < steps[worker]-1 || entry.RetentionMillis != time.Hour.Milliseconds() {
				t.Fatalf("after step %d, log %s has %+v", steps[worker], name, entry)
			}
		}
		must(t, s.DeleteLog(t.Context(), name))
	}
	must(t, s.Close())
}

func TestKillDuringConcurrentCreationsAndDeletions(t *testing.T) {
	if dir := os.Getenv(churnVariable); dir != "" {
		s, err := Open(t.Context(), dir, quiet)
		must(t, err)
		panic(churn(t.Context(), s, func(worker, step int) bool { return errorOf(fmt.Println(worker, step)) == nil }))
	}
	t.Parallel()
	dir, random := t.TempDir(), rand.New(rand.NewPCG(testenv.Seed(), 0))
	for range testenv.Volume(2, 50) {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env, child.Stderr = append(os.Environ(), churnVariable+"="+dir), os.Stderr
		output, err := child.StdoutPipe()
		must(t, errors.Join(err, child.Start()))
		var steps churnSteps
		for lines, left := bufio.NewScanner(output), 3*churnWorkers+random.IntN(40); lines.Scan(); left-- {
			var worker, step int
			must(t, errorOf(fmt.Sscan(lines.Text(), &worker, &step)))
			steps[worker] = step
			if left == 0 {
				must(t, child.Process.Kill())
			}
		}
		if err := child.Wait(); child.ProcessState.Exited() {
			t.Fatalf("the child has failed: %v", err)
		}
		expectChurn(t, dir, steps)
	}
}

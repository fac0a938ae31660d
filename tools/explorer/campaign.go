package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// campaign runs many histories.
type campaign struct {
	Binaries         Binaries
	Parallel         int
	Duration, Shrink time.Duration
	Scratch, Keep    string
	KeepDisks        bool
	Output           io.Writer
}

// tally counts the histories of a campaign.
type tally struct {
	sync.Mutex
	histories, failed int
	wall              time.Duration
	seeds             map[class][]uint64
}

// Run fails if a history has a failing finding, or if many are inconclusive.
func (c campaign) Run(ctx context.Context, plans []Plan) (err error) {
	if c.Scratch, err = os.MkdirTemp(c.Scratch, "explorer-"); err != nil {
		return err
	}
	defer os.RemoveAll(c.Scratch)
	began, t := time.Now(), tally{seeds: map[class][]uint64{}}
	var running errgroup.Group
	running.SetLimit(c.Parallel)
	for i, plan := range plans {
		running.Go(func() error {
			if ctx.Err() != nil || time.Since(began) > c.Duration {
				return nil
			}
			return c.explore(ctx, plan, filepath.Join(c.Scratch, fmt.Sprint(i)), &t)
		})
	}
	err = running.Wait()
	count := float64(max(1, t.histories))
	fmt.Fprintf(c.Output, "%d histories in %v, %d failed; each took %.1f s and %.1f CPU seconds\n",
		t.histories, time.Since(began).Round(time.Second), t.failed, t.wall.Seconds()/count, cpuTime().Seconds()/count)
	for _, class := range slices.Sorted(maps.Keys(t.seeds)) {
		slices.Sort(t.seeds[class])
		fmt.Fprintf(c.Output, "%s: %d, seeds %v\n", class, len(t.seeds[class]), t.seeds[class])
	}
	switch {
	case t.failed > 0:
		return errors.Join(err, fmt.Errorf("%d histories failed; see %s", t.failed, c.Keep))
	case 2*len(t.seeds[inconclusive]) > t.histories:
		return errors.Join(err, errors.New("most histories were inconclusive"))
	}
	return errors.Join(err, ctx.Err())
}

// explore runs one history, and reports, keeps and shrinks it.
func (c campaign) explore(ctx context.Context, plan Plan, dir string, t *tally) (err error) {
	defer os.RemoveAll(dir)
	began := time.Now()
	findings := Execute(ctx, plan, c.Binaries, dir)
	if ctx.Err() != nil {
		return nil
	}
	took, kept := time.Since(began), filepath.Join(c.Keep, fmt.Sprint(plan.Seed))
	failure := slices.IndexFunc(findings, func(f finding) bool { return f.Class.fails() })
	report := fmt.Sprintf("seed %d: %s in %.1f s\n", plan.Seed, verdict(findings), took.Seconds())
	for _, f := range findings {
		report += fmt.Sprintf("  %v\n", f)
	}
	if len(findings) > 0 || c.KeepDisks {
		err = errors.Join(c.keep(dir, kept), save(plan, report, filepath.Join(kept, "history")))
	}
	if failure >= 0 && c.Shrink > 0 {
		deadline := time.Now().Add(c.Shrink)
		plan = shrink(plan, func(candidate Plan) bool {
			return time.Now().Before(deadline) && ctx.Err() == nil && slices.Contains(classes(Execute(ctx, candidate, c.Binaries, dir)), findings[failure].Class)
		})
		err = errors.Join(err, save(plan, report, filepath.Join(kept, "shrunk")))
	}
	t.Lock()
	defer t.Unlock()
	t.histories, t.wall = t.histories+1, t.wall+took
	for _, class := range slices.Compact(classes(findings)) {
		t.seeds[class] = append(t.seeds[class], plan.Seed)
	}
	if failure >= 0 {
		t.failed++
		report += fmt.Sprintf("%v\nlogs and steps: %s\n\n", plan, kept)
	}
	fmt.Fprint(c.Output, report)
	return err
}

func verdict(findings []finding) string {
	switch {
	case len(findings) == 0:
		return "passed"
	case slices.ContainsFunc(classes(findings), class.fails):
		return "FAILED"
	}
	return string(findings[0].Class)
}

func (c campaign) keep(dir, kept string) error {
	err := emptyDir(kept)
	if c.KeepDisks {
		return errors.Join(err, copyTree(dir, kept))
	}
	for _, path := range slices.Concat(glob(dir, "*.log"), glob(dir, "*.txt")) {
		err = errors.Join(err, copyFile(path, filepath.Join(kept, filepath.Base(path))))
	}
	return err
}

// save writes a plan as text and as the JSON that -replay reads.
func save(plan Plan, report, stem string) error {
	encoded, err := json.MarshalIndent(plan, "", " ")
	return errors.Join(err, os.WriteFile(stem+".json", encoded, 0o644), os.WriteFile(stem+".txt", fmt.Appendf(nil, "%s%v\n", report, plan), 0o644))
}

// cpuTime is that of this process and of the nodes and commands that have exited.
func cpuTime() (total time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		if syscall.Getrusage(who, &usage) == nil {
			total += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		}
	}
	return total
}

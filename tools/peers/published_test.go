package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/pacer"
	"ringlog/internal/bench/scale"
)

func wantAll(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

func TestPublishedRunsAreLongEnoughAndFitTheDisk(t *testing.T) {
	for _, p := range []profile{short, full} {
		o := &options{profile: p}
		if million, err := o.millionWorkload(); err != nil || million.Duration.Duration < time.Minute || million.Rate != 1e6 || o.length() < 10*time.Second {
			t.Errorf("%s: tasks run for %v, and %s for %v: %v", p, o.length(), million.Title(), million.Duration, err)
		}
		for _, s := range sections {
			for _, d := range s.rows {
				r, err := o.newRow(d, "")
				if w := r.workload; err != nil || r.systems != nil && (w.Duration.Duration < 10*time.Second && r.maxP99 == 0 || !r.onVolume() && spaceNeeded(w) > 40e9) {
					t.Errorf("%s, %s: %v and %g bytes: %v", p, d.name, w.Duration, spaceNeeded(w), err)
				}
			}
		}
		if o.validate() == nil {
			t.Errorf("%s: published rows can be measured without warming", p)
		}
	}
}

func TestSectionSelectsOnlyTheRowsOfTheProfile(t *testing.T) {
	rows, err := (&options{profile: short, sections: "data-path,soak"}).missingRows(nil)
	if got := schedule(rows); err != nil || strings.Contains(got, "read-bbr") || !strings.Contains(got, "soak") {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestWarmingOutlastsAnEarlyPlateau(t *testing.T) {
	for _, lastRise := range []int{20, 1000} {
		synctest.Test(t, func(t *testing.T) {
			e, c, steps := newExperiment(&options{warmMax: 5 * time.Minute}, nil), &cluster{}, 0
			err := e.warmUntilFlat(system{server: "kafka"}, c, func() (float64, error) {
				steps++
				level := min(max(steps, 6), lastRise)
				return float64(level * level), pacer.Sleep(t.Context(), 6*time.Second)
			})
			if err != nil || steps != min(lastRise+2, 50) || c.rising != (lastRise > 50) {
				t.Errorf("rising until step %d: %d steps, rising %t, %v", lastRise, steps, c.rising, err)
			}
		})
	}
}

func TestPageStatesWhatIsOmitted(t *testing.T) {
	saved, starts := map[string]outcome{}, map[string]int{}
	o := &options{out: t.TempDir(), profile: short, ringlog: build{binary: "unused"}, sections: "read,queues"}
	e := newExperiment(o, func(o outcome) error { saved[o.Row] = o; return nil })
	absent := needs("no-such-program")
	e.start = func(ctx context.Context, _ *options, s system, nodes, _ int) (c *cluster, err error) {
		if starts[s.name]++; s.name == "jetstream" {
			return nil, absent(ctx, o)
		}
		c = &cluster{nodes: nodes, target: lab.Target{Driver: idleDriver{}}, rising: !s.fresh(), alive: ctx, terminate: func(error) {}}
		c.log, err = os.CreateTemp(o.out, "log")
		return c, err
	}
	w, _ := lab.Load("ping", "warm_up=0s", "duration=10ms")
	rows := []row{{name: "read", workload: w, rounds: 2}, {name: "queues", task: &task{prepare: absent}}}
	if err := o.prepare(t.Context(), rows); err != nil {
		t.Fatal(err)
	}
	rows[0].systems, _ = (&options{systems: "ringlog,ringlog-fresh,kafka,jetstream"}).selectedSystems()
	err := e.measureRows(t.Context(), rows)
	all := outcomes{saved["read"], saved["queues"]}
	if runs := all.report().Runs; err != nil || len(runs) != 4 || len(runs.Labelled("kafka")) > 0 || starts["kafka"] != 1 || starts["ringlog-fresh"] != 2 {
		t.Errorf("%d runs, starts %v: %v", len(runs), starts, err)
	}
	wantAll(t, all.markdown(), "read: kafka is omitted", "read: jetstream needs `no-such-program`", "queues: the row needs `no-such-program`")
	if again, _ := o.missingRows(all); len(again) != 2 {
		t.Errorf("%d of 2 rows are tried again", len(again))
	}
}

func TestAbsentFigureNeedsAReason(t *testing.T) {
	for text, want := range map[string][]string{
		"    a.go:3: started\nPASS": nil,
		"    a.go:3: started\n    a.go:4: needs root\n--- SKIP: BenchmarkTwoDisks": {"needs root"},
		"    a.go:3: not measured: not flat\nPASS":                                 {"not flat"},
	} {
		run := &taskRun{experiment: &experiment{}}
		if err := twoDisks.collect(run, text); (err != nil) != (want == nil) || !slices.Equal(run.current.Omitted, want) {
			t.Errorf("%q: omitted %q, %v", text, run.current.Omitted, err)
		}
	}
}

func TestSweepFigures(t *testing.T) {
	point := func(shards int, cpu float64) scale.Point {
		sample := lab.Sample{Produce: lab.Flow{Totals: lab.Totals{Bytes: 1e9}}, Brokers: []lab.Usage{{CPUSeconds: cpu}}}
		return scale.Point{Shards: shards, Trials: []scale.Trial{{Run: lab.Result{Sample: sample}}}}
	}
	run := &taskRun{experiment: &experiment{}}
	run.addSweep("", scale.Report{Points: []scale.Point{point(1, 4), point(8, 5)}, Serial: &scale.Serial{Stage: "link", Rounds: []float64{0.02}}})
	wantAll(t, outcomes{run.current}.markdown(), "8 shards over 1 | 1 | 0.8 |", "(`link`), % | 1 | 2 |")
}

func TestRunEndsBeforeMemoryIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Uint64
		err := limitGrowth(t.Context(), func() uint64 { return 24e9 - used.Add(1e8) }, 12e9, func(ctx context.Context) error { return pacer.Sleep(ctx, 20*time.Second) })
		wantAll(t, fmt.Sprint(err), "more than 12 GB")
	})
}

func TestOriginOfAllSectionsMovesToTheIntroduction(t *testing.T) {
	const origin = "\nMeasured at commit new.\n"
	section := func(origin, machine string) string {
		return "\n## A\n" + origin + "\nfigures\n\nMeasured on " + machine + "\n\n- note\n"
	}
	first := "old\n" + section(origin, "m")
	for _, mixed := range []string{first + section("", "m"), first + section(origin, "other")} {
		if got := hoistOrigin(mixed, "new\n", origin, "m"); got != mixed {
			t.Errorf("a page of two origins became %q", got)
		}
	}
	want := "new\n\nMeasured on m\n" + strings.Repeat("\n## A\n\nfigures\n\nConditions:\n\n- note\n", 2)
	if got := hoistOrigin(first+section(origin, "m"), "new\n", origin, "m"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

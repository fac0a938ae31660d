package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/perf"
)

func TestRowsSelectTheirSystems(t *testing.T) {
	for _, test := range []struct{ rows, systems, want string }{
		{"replicated,ping:bare+kafka", "", "replicated: ringlog kafka\nping: bare kafka\n"},
		{"bulk-new,engine-shards", "", "bulk-new: ringlog ringlog-portable ringlog-written kafka bare-new\nengine-shards:\n"},
		{"recovery:kafka", "", "has no systems"},
		{"read,bulk:kafka", "ringlog,bare", "read: ringlog\nbulk: kafka\n"},
		{"read:ringlog+bare", "", "bare does not support"},
		{"read", "bare", "bare does not support"},
		{"bulk:kafak", "", "unknown system"},
		{"bulk,bulk:bare", "", "two rows"},
		{"java-1:ringlog+bare", "", "does not support"},
		{"java-1:ringlog+jetstream", "", "ProducerPerformance only"},
	} {
		rows, err := (&options{rows: test.rows, systems: test.systems, profile: short}).selectedRows()
		if got := fmt.Sprint(schedule(rows), err); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

// idleDriver moves no records.
type idleDriver struct{ lab.Bare }

func (idleDriver) Produce(_ context.Context, job lab.Job) error           { job.Started(0); return nil }
func (idleDriver) DeletedRecords(context.Context, lab.Job) (int64, error) { return 7, nil }

func TestFailedServerCostsOnlyItsOwnRuns(t *testing.T) {
	crashing, broken, starts := system{name: "crashing", server: "crashing"}, system{name: "broken", server: "broken"}, 0
	saved := map[string]outcome{}
	e := newExperiment(&options{out: t.TempDir()}, func(o outcome) error { saved[o.Row] = o; return nil })
	e.start = func(ctx context.Context, o *options, s system, nodes, _ int) (c *cluster, err error) {
		if s.name == broken.name {
			return nil, errors.New("not installed")
		}
		c = &cluster{nodes: nodes, target: lab.Target{Driver: idleDriver{}}}
		c.alive, c.terminate = context.WithCancelCause(ctx)
		if starts++; starts == 1 {
			c.terminate(errors.New("exited"))
		}
		c.log, err = os.CreateTemp(o.out, "log")
		return c, err
	}
	w, _ := lab.Load("ping", "warm_up=0s", "duration=10ms")
	of := func(name string, s system) row { return row{name: name, workload: w, systems: []system{s}, rounds: 3} }
	err := e.measureRows(t.Context(), []row{of("a", crashing), of("b", broken), of("c", crashing)})
	runs := outcomes{saved["a"], saved["b"], saved["c"]}.report().Runs
	good := runs.Filter(func(r lab.Result) bool { return r.Error == "" && r.DeletedRecords == 7 })
	if err == nil || starts != 2 || len(good) != 5 || len(runs.Labelled("broken")) != failuresMax {
		t.Errorf("%d starts, %d of %d runs succeeded: %v", starts, len(good), len(runs), err)
	}
	if saved["a"].Complete || saved["b"].Complete || !saved["c"].Complete {
		t.Error("only the row without a failure is complete")
	}
}

func TestPublishedRowsAreValid(t *testing.T) {
	for _, p := range []profile{smoke, short, full} {
		rows, err := (&options{profile: p, baseline: build{binary: "old"}}).missingRows(nil)
		if err != nil || len(rows) < len(sections) {
			t.Errorf("%s: %d rows, %v", p, len(rows), err)
		}
	}
}

func TestRerunMeasuresWhatIsMissingOrNamed(t *testing.T) {
	saved := outcomes{{Row: "transactions", Complete: true}, {Row: "commit", Complete: true}, {Row: "recovery"}}
	for _, test := range []struct{ sections, redo, want string }{
		{"transactions,engine", "", "recovery:\ncompaction:\n"},
		{"transactions", "commit", "commit:\n"},
		{"", "transactions", "transactions:\n"},
		{"engin", "", `unknown`},
	} {
		rows, err := (&options{profile: short, sections: test.sections, redo: test.redo}).missingRows(saved)
		got := schedule(rows)
		if got = got[:strings.LastIndex(got, "\n")+1]; err != nil && !strings.Contains(err.Error(), test.want) || err == nil && got != test.want {
			t.Errorf("%+v: got %q, %v", test, got, err)
		}
	}
}

func TestHostCongestionControlIsNeverChanged(t *testing.T) {
	own, _ := os.Readlink(namespacePath)
	t.Setenv(hostNetworkVariable, own)
	if n := currentNetwork(); n != nil || n.setCongestion("no-such-algorithm") == nil {
		t.Error("the host's namespace was taken for a private one")
	}
}

func TestOneKafkaServesBothProtocols(t *testing.T) {
	c := &cluster{dir: t.TempDir(), port: 100, target: lab.Target{Brokers: []string{"127.0.0.1:100"}}}
	both, err := (&options{systems: "kafka,kafka-tls"}).selectedSystems()
	if err := errors.Join(err, c.prepareTLS(2)); err != nil {
		t.Fatal(err)
	}
	plain, secure := c.targetFor(both[0]), c.targetFor(both[1])
	got := fmt.Sprintln(both[0].server == both[1].server, c.listener(0), plain.Brokers, plain.Dial != nil, c.listener(2), secure.Brokers, secure.Dial != nil)
	if want := "true PLAINTEXT://127.0.0.1:100 [127.0.0.1:100] false SSL://127.0.0.1:102 [127.0.0.1:102] true\n"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestHighestRateMeetsTheLatencyBound(t *testing.T) {
	const capacity = 400_000
	for _, knee := range []float64{capacity, 250_000, 90_000, 30_000, 0} {
		runs := 0
		best, err := highestRate(lab.Workload{Name: "search", Producers: 1}, 10*time.Millisecond, "system", func(w lab.Workload) (lab.Result, error) {
			runs++
			flow := lab.Flow{RecordsPerSecond: min(cmp.Or(w.Rate, capacity), capacity), Latency: &perf.Latency{P99: 10_000}}
			if flow.RecordsPerSecond > knee {
				flow.Latency.P99++
			}
			return lab.Result{Workload: w, Sample: lab.Sample{Seconds: 3, Produce: flow}}, nil
		})
		found := best.Produce.RecordsPerSecond
		if err != nil || found > knee || found < knee/1.12 || runs > 10 || best.Workload.Title() != "search" || (knee == 0) != (best.Notes != nil) {
			t.Errorf("knee at %g: %g as %q after %d runs, %v, %v", knee, found, best.Workload.Title(), runs, best.Notes, err)
		}
	}
}

func TestFsyncFigures(t *testing.T) {
	e := &experiment{}
	e.addFsyncs("run", fsyncCounts{10, 10, 10, 10}, fsyncCounts{requests: 4010, bytes: 64e6 + 10, fsyncs: 1010, seconds: 10.5})
	wantAll(t, outcomes{e.current}.markdown(), "run, requests per fsync | 1 | 4 |", "mean fsync ms | 1 | 0.5 |", "five requests per fsync | 1 | 160 |")
}

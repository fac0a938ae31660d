package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"ringlog/internal/bench/lab"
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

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
		{"replicated,ping:bare+kafka", "", "ping: bare kafka\nreplicated: ringlog kafka\n7m0s"},
		{"read,bulk:kafka", "ringlog,bare", "read: ringlog\nbulk: kafka\n"},
		{"read:ringlog+bare", "", "bare does not support"},
		{"read", "bare", "bare does not support"},
		{"bulk:kafak", "", "unknown system"},
		{"bulk,bulk:bare", "", "two rows"},
	} {
		rows, err := (&options{rows: test.rows, systems: test.systems}).selectedRows()
		if got := fmt.Sprint(schedule(rows, 3), err); !strings.Contains(got, test.want) {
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
	e := newExperiment(&options{rounds: 3, out: t.TempDir()})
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
	err := e.measureRows(t.Context(), []row{{w, []system{crashing}}, {w, []system{broken}}, {w, []system{crashing}}})
	saved, _ := lab.ReadReport(e.resultsPath())
	good := saved.Runs.Filter(func(r lab.Result) bool { return r.Error == "" && r.DeletedRecords == 7 })
	if err == nil || starts != 2 || len(good) != 5 || len(saved.Runs.Labelled("broken")) != failuresMax {
		t.Errorf("%d starts, %d of %d runs succeeded: %v", starts, len(good), len(saved.Runs), err)
	}
}

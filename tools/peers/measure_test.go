package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/perf/lab"
)

func TestRowsSelectTheirSystems(t *testing.T) {
	for _, test := range []struct{ rows, systems, want string }{
		{"leader-killed,ping:bare+kafka", "", "leader-killed: ringlog kafka\nping: bare kafka\n"},
		{"links:kafka", "", "does not support this row"},
		{"store-disk:kafka", "", "does not support this row"},
		{"pipelined-12:jetstream", "", "run on a volume"},
		{"read,bulk:kafka", "ringlog,bare", "read: ringlog\nbulk: kafka\n"},
		{"read:ringlog+bare", "", "bare does not support"},
		{"read", "bare", "bare does not support"},
		{"bulk:kafak", "", "unknown system"},
		{"bulk,bulk:bare", "", "two rows"},
		{"java-1:ringlog+bare", "", "does not support"},
		{"redis-clients:ringlog", "", "ringlog does not support this row"},
		{"subscribers-50:ringlog", "", "ringlog does not support this row"},
		{"ping:ringlog-lines", "", "ringlog-lines does not support this row"},
		{"ping:redis-fsync", "", "redis-fsync does not support this row"},
		{"million-java:ringlog-native", "", "ringlog-native does not support this row"},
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
	if err == nil || starts != 2 || len(good) != 6 || len(runs.Labelled("broken")) != failuresMax {
		t.Errorf("%d starts, %d of %d runs succeeded: %v", starts, len(good), len(runs), err)
	}
	if saved["a"].Complete || saved["b"].Complete || !saved["c"].Complete {
		t.Error("only the row without a failure is complete")
	}
}

func TestPublishedRowsAreValid(t *testing.T) {
	for _, p := range []profile{smoke, short, full} {
		rows, err := (&options{profile: p}).missingRows(nil)
		if err != nil || len(rows) < len(sections) {
			t.Errorf("%s: %d rows, %v", p, len(rows), err)
		}
	}
}

func TestRerunMeasuresWhatIsMissingChangedOrNamed(t *testing.T) {
	dir, earlier := t.TempDir(), &options{profile: short, sections: "million"}
	rows, _ := earlier.missingRows(nil)
	for i, o := range (outcomes{{Complete: true}, {}, {Complete: true, Omitted: []string{"kafka"}}}) {
		o.Row, o.Definition = rows[i].name, earlier.identity(rows[i])
		text, _ := json.Marshal(o)
		if err := os.WriteFile(filepath.Join(dir, o.Row+".json"), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		options
		want string
	}{
		{options{sections: "million"}, "[million-franz million-java million-1000]"},
		{options{sections: "million", rounds: 4}, "[million-100 million-franz million-java million-1000]"},
		{options{sections: "million", dataDir: "other"}, "[million-100 million-franz million-java million-1000]"},
		{options{redo: "java-1"}, "[java-1]"},
		{options{sections: "stok"}, "unknown"},
		{options{rounds: 2, publish: true}, "at least 3 runs"},
	} {
		test.profile = short
		saved, _ := test.readOutcomes(dir)
		rows, err := test.missingRows(saved)
		var names []string
		for _, r := range rows {
			names = append(names, r.name)
		}
		if got := fmt.Sprint(names, err); !strings.Contains(got, test.want) {
			t.Errorf("got %s, want %s", got, test.want)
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

// loggingDriver lists the systems in the order of their runs.
type loggingDriver struct {
	idleDriver
	order *[]string
}

func (d loggingDriver) CreateTopic(_ context.Context, job lab.Job) error {
	*d.order = append(*d.order, job.Label)
	return nil
}

func TestRunsRotateAfterADiscardedOneAndOmitUnfitPeers(t *testing.T) {
	var ran, recorded []string
	e := newExperiment(&options{out: t.TempDir()}, func(outcome) error { return nil })
	e.start = func(ctx context.Context, o *options, s system, nodes, _ int) (c *cluster, err error) {
		if s.name == "absent" {
			return nil, &exec.Error{Name: "java", Err: exec.ErrNotFound}
		}
		c = &cluster{nodes: nodes, target: lab.Target{Driver: loggingDriver{order: &ran}}, rising: s.name == "cold", alive: ctx, terminate: func(error) {}}
		c.log, err = os.CreateTemp(o.out, "log")
		return c, err
	}
	r := row{rounds: 2}
	r.workload, _ = lab.Load("ping", "warm_up=0s", "duration=10ms")
	for _, name := range []string{"a", "b", "cold", "absent"} {
		r.systems = append(r.systems, system{name: name, server: name})
	}
	err := e.measureRows(t.Context(), []row{r})
	for _, run := range e.current.Report.Runs {
		recorded = append(recorded, run.Label)
	}
	if got := fmt.Sprint(ran, recorded); err != nil || got != "[a b b a a b] [b a a b]" || len(e.current.Omitted) != 2 {
		t.Errorf("ran and recorded %s, omitted %q: %v", got, e.current.Omitted, err)
	}
}

func TestOnlyTheNativeSystemChangesTheProtocol(t *testing.T) {
	e := newExperiment(&options{out: t.TempDir(), profile: short, rounds: 1, congestion: "host", overrides: []string{"warm_up=0s", "duration=10ms", "retention_bytes=1"}}, func(outcome) error { return nil })
	e.start = func(ctx context.Context, o *options, _ system, nodes, _ int) (c *cluster, err error) {
		c = &cluster{nodes: nodes, target: lab.Target{Driver: idleDriver{}}, alive: ctx, terminate: func(error) {}}
		c.log, err = os.CreateTemp(o.out, "log")
		return c, err
	}
	d, _ := definitionOf("client-produce")
	r, err := e.newRow(d, "")
	if err == nil {
		err = e.measureRows(t.Context(), []row{r})
	}
	protocols := map[string]string{}
	for _, run := range e.current.Report.Runs {
		protocols[run.Label] = run.Workload.Protocol
	}
	if got := fmt.Sprint(protocols); err != nil || got != "map[kafka:kafka kafka-fsync:kafka ringlog:kafka ringlog-native:native]" {
		t.Error(got, err)
	}
}

func TestOverloadedSystemSkipsOnlyHigherRates(t *testing.T) {
	carrying := func(rate float64) lab.Result {
		return lab.Result{Workload: lab.Workload{Rate: 100}, Sample: lab.Sample{Produce: lab.Flow{RecordsPerSecond: rate}}}
	}
	slow := lab.Runs{carrying(50)}
	if !overloadedBelow(slow, 200) || overloadedBelow(slow, 100) || overloadedBelow(append(slow, carrying(90)), 200) {
		t.Error("the wrong rates are skipped")
	}
}

// A baseline changes the rows' identities, so their results would not be published.
func TestPreparingAddsNoBaseline(t *testing.T) {
	o := &options{ringlog: build{binary: "ringlog"}}
	if err := o.prepare(t.Context(), nil); err != nil || o.hasBaseline() {
		t.Errorf("baseline %q, %v", o.baseline.binary, err)
	}
}

func TestLongRowRunsOnceForTenMinutesOnAVolumeThatFitsItsRetention(t *testing.T) {
	d, _ := definitionOf("latency-long")
	for _, p := range []profile{short, full} {
		r, err := (&options{profile: p, rounds: 5, publish: true}).newRow(d, "")
		size := volumeBytes([]row{r})
		if err != nil || r.rounds != 1 || r.workload.Duration.Minutes() != 10 || size < 2*r.workload.RetentionBytes || size > 6e9 {
			t.Errorf("%s: %d runs of %v on %d bytes: %v", p, r.rounds, r.workload.Duration, size, err)
		}
	}
}

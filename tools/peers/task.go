package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"ringlog/internal/bench/lab"
)

// task is a measurement that is not a workload on a set of systems.
type task struct {
	// prepare builds or installs programs. It may be nil.
	prepare preparation
	run     func(context.Context, *taskRun) error
}

// taskRun is a running task. dir is a temporary directory on the disk under test.
type taskRun struct {
	*experiment
	row    row
	rounds int
	dir    string
}

// prepare builds and installs everything first, because the private network cannot download.
// Only a failure to build Ringlog is fatal; any other costs only the rows that need the program.
func (o *options) prepare(ctx context.Context, rows []row) error {
	if err := o.buildRinglog(ctx); err != nil {
		return err
	}
	var failures error
	for i, r := range rows {
		if r.task != nil && r.task.prepare != nil {
			rows[i].unprepared = r.task.prepare(ctx, o)
			failures = errors.Join(failures, rows[i].unprepared)
		}
		for _, s := range r.systems {
			if o.javaCheck || r.java || s.isKafka() {
				failures = errors.Join(failures, o.installKafka(ctx))
			}
			if strings.HasPrefix(s.server, "jetstream") {
				failures = errors.Join(failures, o.installNATS(ctx))
			}
		}
	}
	if failures != nil && !o.prepareOnly {
		log.Print(failures)
		return nil
	}
	return failures
}

// preparation is a step of a task's prepare.
type preparation = func(context.Context, *options) error

// needs checks that the programs are installed, and then runs the steps.
func needs(programs string, steps ...preparation) preparation {
	return func(ctx context.Context, o *options) error {
		for program := range strings.FieldsSeq(programs) {
			if _, err := exec.LookPath(program); err != nil {
				return err
			}
		}
		for _, step := range steps {
			if err := step(ctx, o); err != nil {
				return err
			}
		}
		return nil
	}
}

// compile runs go build or go test. After the restart in a private network, that is already done.
func compile(ctx context.Context, verb, program string, arguments ...string) error {
	if currentNetwork() != nil {
		return nil
	}
	log.Print("building ", program)
	_, err := output(exec.CommandContext(ctx, "go", append([]string{verb, "-o", program}, arguments...)...))
	if err != nil {
		os.Remove(program) // of another commit
	}
	return err
}

func (e *experiment) runTask(ctx context.Context, r row) {
	log.Print("measuring ", r.name)
	_, err := e.alone(ctx, func() (lab.Result, error) {
		if r.unprepared != nil {
			return lab.Result{}, r.unprepared
		}
		dir, err := os.MkdirTemp(e.dataDir, "peers-"+r.name+"-")
		if err != nil {
			return lab.Result{}, err
		}
		defer os.RemoveAll(dir)
		ctx, cancel := context.WithTimeout(ctx, pick(e.profile, 10*time.Minute, 40*time.Minute, 6*time.Hour))
		defer cancel()
		return lab.Result{}, r.task.run(ctx, &taskRun{e, r, r.rounds, dir})
	})
	if e.unlessMissing("the row", err) != nil {
		e.failures = fmt.Errorf("%s: %w", r.name, err)
		log.Print(e.failures)
	}
}

// describe states how the task measures.
func (t *taskRun) describe(format string, arguments ...any) {
	t.current.Method = fmt.Sprintf(format, arguments...)
}

// warn prints warnings below the row's figures.
func (e *experiment) warn(warnings ...string) {
	e.current.Warnings = appendNew(e.current.Warnings, warnings...)
}

// add records values of a figure. It ignores those that are not finite.
func (e *experiment) add(name string, values ...float64) {
	figures := &e.current.Figures
	index := slices.IndexFunc(*figures, func(f figure) bool { return f.Name == name })
	if index < 0 {
		index, *figures = len(*figures), append(*figures, figure{Name: name})
	}
	for _, v := range values {
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			(*figures)[index].Values = append((*figures)[index].Values, v)
		}
	}
}

// addRatios records the ratio of two figures in each round.
func (t *taskRun) addRatios(name string, values, base []float64) {
	for round := range min(len(values), len(base)) {
		t.add(name, values[round]/base[round])
	}
}

// gently returns a command that gets SIGTERM, with its children, when ctx ends.
func gently(ctx context.Context, program string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, program, arguments...)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGTERM) }
	command.WaitDelay = 15 * time.Second
	return command
}

// runPerf runs a subcommand of ringlog perf and decodes its report.
func runPerf[Report any](ctx context.Context, t *taskRun, arguments string, more ...string) (report Report, _ error) {
	return runJSON[Report](gently(ctx, t.ringlog.binary, slices.Concat([]string{"perf"}, strings.Fields(arguments), more, []string{"--json"})...))
}

func runJSON[Report any](command *exec.Cmd) (report Report, _ error) {
	text, err := standardOutput(command)
	if err != nil {
		return report, err
	}
	return report, json.Unmarshal([]byte(text), &report)
}

// standardOutput runs a command. With an error, it returns what was printed until then.
func standardOutput(command *exec.Cmd) (string, error) {
	var complaint strings.Builder
	command.Stderr = &complaint
	text, err := command.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", command, err, &complaint)
	}
	return strings.TrimSpace(string(text)), err
}

// withBroker calls use with a new single Ringlog broker.
func (t *taskRun) withBroker(ctx context.Context, settings string, use func(*cluster) error) error {
	return t.withBrokers(ctx, 1, settings, use)
}

func (t *taskRun) withBrokers(ctx context.Context, nodes int, settings string, use func(*cluster) error) error {
	c, err := t.start(ctx, t.options, system{server: t.current.Row, start: startCandidate(strings.Fields(settings)...)}, nodes, t.freePorts())
	if err != nil {
		return err
	}
	defer c.stop()
	if settings == "" {
		t.noteVersion(system{server: "ringlog"}, c)
	}
	return errors.Join(use(c), context.Cause(c.alive))
}

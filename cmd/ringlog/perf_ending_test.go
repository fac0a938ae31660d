package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/perf"
	"ringlog/perf/lab"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// endingCase is a way to end a run. All drivers meet it together, on one broker.
type endingCase struct {
	name        string
	settings    []string
	topicConfig string
	prepare     string
	// fault is applied once every driver is measuring. Without one, the broker rejects producers from the start.
	fault func(*endingScene)
	want  string
	code  exitCode
}

type endingScene struct {
	t         *testing.T
	broker    *ringlogtest.Broker
	native    string
	interrupt func()
}

func newEndingScene(t *testing.T, settings ...string) *endingScene {
	flags := []string{"--set", "group.initial.rebalance.delay.ms=0"}
	for _, setting := range settings {
		flags = append(flags, "--set", setting)
	}
	broker, native := ringlogtest.StartNative(t, ringlogtest.Options{Flags: flags})
	return &endingScene{t: t, broker: broker, native: native}
}

func (s *endingScene) must(line string) string {
	output, code := s.run(s.t.Context(), line, "", func() {})
	if code != exitOK {
		s.t.Errorf("%s: exit code %d\n%s", line, code, output)
	}
	return output
}

// cueWriter collects output, and calls onCue for each write that matches cue.
type cueWriter struct {
	mutex sync.Mutex
	text  strings.Builder
	cue   *regexp.Regexp
	onCue func()
}

func (w *cueWriter) Write(data []byte) (int, error) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.cue.Match(data) {
		w.onCue()
	}
	return w.text.Write(data)
}

func (s *endingScene) run(ctx context.Context, line, cue string, onCue func()) (string, exitCode) {
	output := &cueWriter{cue: regexp.MustCompile(cue), onCue: onCue}
	line = strings.Replace(line, "native", "native --native-addr "+s.native, 1) + " --brokers " + s.broker.Address
	code := run(ctx, environment{output: output, errorOutput: output, variable: func(string) string { return "" }}, strings.Fields(line))
	return output.text.String(), code
}

func (s *endingScene) deleteTopics() {
	for word := range strings.FieldsSeq(s.must("topic list")) {
		if !strings.HasPrefix(word, "perf-") {
			continue
		}
		// A run that timed out deletes its own topic, and check reports that run.
		if output, code := s.run(s.t.Context(), "topic delete --yes "+word, "", func() {}); code != exitOK && code != exitNotFound {
			s.t.Errorf("delete %s: exit code %d\n%s", word, code, output)
		}
	}
}

// check returns what the drivers got wrong.
func (c endingCase) check(t *testing.T, timeout time.Duration) error {
	s := newEndingScene(t, c.settings...)
	defer s.broker.Kill()
	create, workload := "topic create perf-own --set flush.messages=1", "run ping --warm-up 0s --rate 100"
	if c.topicConfig != "" {
		create, workload = create+" --set "+c.topicConfig, workload+" --set topic_config="+c.topicConfig
	}
	if s.must(create); c.prepare != "" {
		s.must(c.prepare)
	}
	const produce = "produce perf-own --rate 100 --interval 500ms"
	lines := []string{workload + " --protocol raw", workload + " --protocol kafka", workload + " --protocol native", produce, produce + " --protocol native"}
	if c.fault != nil {
		lines = append(lines, "consume perf-own", "consume perf-own --protocol native")
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	s.interrupt = cancel
	var measuring, running sync.WaitGroup
	measuring.Add(len(lines))
	problems := make([]error, len(lines))
	for i, line := range lines {
		running.Go(func() {
			ready := sync.OnceFunc(measuring.Done)
			defer ready()
			if strings.HasPrefix(line, "consume") { // prints nothing; it starts while perf run measures its first second
				ready()
			}
			output, code := s.run(ctx, "perf "+line+" --duration 1h --timeout "+timeout.String(), "", ready)
			if code == exitOK && c.code != exitOK {
				t.Errorf("%s succeeded:\n%s", line, output)
			}
			_, sentence, _ := strings.Cut(output, "ringlog: the run ")
			misleads := slices.ContainsFunc([]string{"depth", "map[", "ringlog serve", "not sustained"}, func(text string) bool { return strings.Contains(output, text) })
			if hasNextStep := strings.Count(sentence, "\n") == 2; code != c.code || !strings.Contains(sentence, c.want) || !hasNextStep || misleads {
				problems[i] = fmt.Errorf("%s: exit code %d\n%s", line, code, output)
			}
		})
	}
	if measuring.Wait(); c.fault != nil {
		c.fault(s)
	}
	running.Wait()
	if ctx.Err() == context.DeadlineExceeded {
		t.Fatal("a run did not end by itself")
	}
	return errors.Join(problems...)
}

func TestEveryDriverNamesEveryEnding(t *testing.T) {
	t.Parallel()
	for _, c := range []endingCase{
		{name: "interrupt", fault: func(s *endingScene) { s.interrupt() }, want: "was interrupted", code: exitInterrupted},
		{name: "dead", fault: func(s *endingScene) { _ = syscall.Kill(s.broker.PID(), syscall.SIGKILL) }, want: "stopped or dropped", code: exitUnreachable},
		{name: "frozen", fault: func(s *endingScene) { _ = syscall.Kill(s.broker.PID(), syscall.SIGSTOP) }, want: "did not respond", code: exitUnreachable},
		{name: "deleted", fault: (*endingScene).deleteTopics, want: "topic was deleted", code: exitNotFound},
		{name: "full", settings: []string{"ringlog.disk.free.min.bytes=1000000TiB"}, want: "Free space", code: exitRefused},
		{name: "large", topicConfig: "max.message.bytes=500", want: "larger than the topic accepts", code: exitRefused},
		{name: "quota", prepare: "quota set --default user producer_byte_rate=1", want: "a client quota", code: exitRefused},
		{name: "denied", settings: []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"},
			prepare: "acl create --allow-principal ANONYMOUS --operation create,delete,read --topic *", want: "not authorized", code: exitRefused},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error { return c.check(t, timeout) })
		})
	}
}

// overtakenDriver gets the response to a request that was in flight when its leader stepped down.
type overtakenDriver struct{ create func(topic string) }

func (d overtakenDriver) CreateTopic(_ context.Context, job lab.Job) error {
	d.create(job.Topic)
	return nil
}

func (overtakenDriver) DeleteTopic(context.Context, lab.Job) error { return nil }
func (overtakenDriver) Consume(context.Context, lab.Job) error     { return kerr.NotLeaderForPartition }
func (overtakenDriver) Produce(context.Context, lab.Job) error     { return kerr.NotLeaderForPartition }

func TestDeletionIsNotTakenForALeaderChange(t *testing.T) {
	t.Parallel()
	s := newEndingScene(t)
	w, err := lab.Load("ping", "prefill_bytes=1000")
	if err != nil {
		t.Fatal(err)
	}
	for want, deleted := range map[string]bool{"topic was deleted": true, "changed its leader": false} {
		var topic string
		target := lab.Target{Brokers: []string{s.broker.Address}, Driver: overtakenDriver{func(name string) {
			topic = name
			if s.must("topic create " + name); deleted {
				s.must("topic delete --yes " + name)
			}
		}}}
		_, err := lab.Run(t.Context(), w, target, func(string) {})
		requireAll(t, fmt.Sprint(err), want)
		_, err = new(application).explained(target, topic, true, func(context.Context, perf.Dialer) (perf.Report, error) {
			return perf.Report{}, kerr.NotLeaderForPartition
		})(t.Context())
		requireAll(t, fmt.Sprint(err), want)
	}
}

func TestEveryDriverNamesAConnectionLimit(t *testing.T) {
	t.Parallel()
	for _, protocol := range lab.Protocols() {
		s := newEndingScene(t, "max.connections=20")
		testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error {
			line := fmt.Sprint("perf run ping --set producers=30 --rate 300 --warm-up 0s --duration 200ms --timeout ", timeout, " --protocol ", protocol)
			if output, _ := s.run(t.Context(), line, "", func() {}); !strings.Contains(output, "Raise its max.connections") {
				return fmt.Errorf("%s did not name the limit:\n%s", protocol, output)
			}
			return nil
		})
	}
}

func TestInterruptedRunKeepsItsFiguresAndCleansUp(t *testing.T) {
	t.Parallel()
	s := newEndingScene(t)
	interrupt := func(cue, flags string) string {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		output, code := s.run(ctx, "perf run ping --groups 1 --duration 1h --timeout 1m "+flags, cue, cancel)
		if code != exitInterrupted || strings.Contains(output, "FAILED") {
			t.Errorf("%s: exit code %d\n%s", flags, code, output)
		}
		return output
	}
	path := filepath.Join(t.TempDir(), "report")
	// The report has latencies only of records that were due in the measured period. A median below
	// one second, after the first second, proves that there is one. A broker that never keeps up gets 30 seconds.
	const measuredLatency = `measuring ([2-9]|\d\d)s/.* p50 [\d.]+ ms|measuring [3-5]\ds/`
	output := interrupt(measuredLatency, "--protocol kafka --rate 100 --warm-up 0s --out "+path+" --html "+path+".html")
	page, _ := os.ReadFile(path + ".html")
	for _, text := range []string{output, string(page)} {
		requireAll(t, text, "INTERRUPTED after", "records in", "p99 ms")
	}
	if report, err := lab.ReadReport(path); err != nil || report.Runs[0].Produce.Records == 0 || report.Runs[0].Ending == nil {
		t.Errorf("report %+v, %v", report, err)
	}
	requireAll(t, interrupt("warm-up", "--protocol native --rate 100 --warm-up 1h"), "interrupted during the warm-up")
	requireAll(t, interrupt("p99", "--rate max --warm-up 0s"), "SEARCH INTERRUPTED in step 1")
	if left := s.must("topic list") + s.must("group list"); strings.Contains(left, "perf-") {
		t.Errorf("left behind:\n%s", left)
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// suite is the Go benchmarks of one package.
type suite struct {
	dir string
	// flags are for the test binary, with {rounds} and {length} replaced.
	flags string
	// figures are keys of parseBenchmarks and their published names.
	figures [][2]string
}

var (
	failover = suite{"internal/drill", "-test.bench Failover/(kill|rolling) -test.benchtime {rounds}x", [][2]string{
		{"Failover/kill-leader outage-s", "Seconds without acknowledgements after SIGKILL of a leader"},
		{"Failover/kill-controller outage-s", "Seconds without acknowledgements after SIGKILL of the controller"},
		{"Failover/rolling-restart outage-s", "Seconds without acknowledgements in a rolling restart"},
	}}
	slowNodes = suite{"internal/test/opstest", "-test.bench FrozenFollower|SlowFollower|SilentLeader/(frozen|cut-off)$ -test.benchtime 1x -test.count {rounds}", [][2]string{
		{"FrozenFollower/leads-quorum=false s-longest", "Frozen follower, longest wait, s"},
		{"FrozenFollower/leads-quorum=true s-longest", "Frozen follower that leads the quorum, longest wait, s"},
		{"SlowFollower/leads-quorum=false s-until-normal", "Follower with two writes a second, s until waits are below 250 ms"},
		{"SlowFollower/leads-quorum=false reported", "Follower with two writes a second, share of status checks that name it"},
		{"SlowFollower/leads-quorum=true s-until-normal", "Such a follower that leads the quorum, s until waits are below 250 ms"},
		{"SlowFollower/leads-quorum=true reported", "Such a follower that leads the quorum, share of status checks that name it"},
		{"SilentLeader/frozen/leads-quorum=false s-replaced", "Frozen leader, s until it is replaced"},
		{"SilentLeader/frozen/leads-quorum=true s-replaced", "Frozen leader that leads the quorum, s until it is replaced"},
		{"SilentLeader/cut-off/leads-quorum=false s-replaced", "Cut-off leader, s until it is replaced"},
		{"SilentLeader/cut-off/leads-quorum=true s-replaced", "Cut-off leader that leads the quorum, s until it is replaced"},
	}}
	console = suite{"internal/test/consoletest", "-test.bench Overhead -test.benchtime 1x -rounds {rounds} -load {length}", [][2]string{
		{"Overhead closed-MB/s", "Bulk with the console closed, MB/s"},
		{"Overhead open-MB/s", "Bulk with five console tabs and a live tail, MB/s"},
		{"Overhead closed-p99-ms", "Bulk with the console closed, p99 ms"},
		{"Overhead open-p99-ms", "Bulk with five console tabs and a live tail, p99 ms"},
	}}
	transactions = suite{"internal/test/txntest", "-test.bench 100ms|Small -test.benchtime {rounds}x -duration {length}", [][2]string{
		{"CommitEvery100ms transactional-records/s", "Records/s with a commit every 100 ms"},
		{"CommitEvery100ms idempotent-records/s", "Records/s of an idempotent producer"},
		{"SmallTransactions ringlog-1-records/s", "One-record transactions/s, one producer"},
		{"SmallTransactions ringlog-16-records/s", "One-record transactions/s, 16 producers"},
	}}
	security = suite{"server/securitytest", "-test.bench Quota|ACLs|IdleTLS -test.benchtime 1x -rounds {rounds} -length {length}", [][2]string{
		{"Quota produced/quota", "Produce rate over a 1 MB/s quota"},
		{"Quota fetched/quota", "Fetch rate over a 1 MB/s quota"},
		{"TenThousandACLs checked/unchecked", "Produce rate with 10,000 ACLs, over no authorizer"},
		{"TenThousandACLs control/unchecked", "Control: no authorizer on either side"},
		{"IdleTLSConnection B/connection", "Heap and stack bytes of an idle TLS connection, after a 200 KB request"},
	}}
	nativeClient = suite{"client", "-test.bench Compare -test.benchtime 1x -rounds {rounds} -length {length}", [][2]string{
		{"Compare/latency-relaxed native-p50-µs", "Written, p50 µs, native"},
		{"Compare/latency-relaxed franz-go-p50-µs", "Written, p50 µs, franz-go"},
		{"Compare/latency-durable native-p50-µs", "Durable, p50 µs, native"},
		{"Compare/latency-durable franz-go-p50-µs", "Durable, p50 µs, franz-go"},
		{"Compare/latency-durable native-p99-µs", "Durable, p99 µs, native"},
		{"Compare/latency-durable franz-go-p99-µs", "Durable, p99 µs, franz-go"},
		{"Compare/throughput-durable native-Mrec/s", "Durable with a consumer, million records/s, native"},
		{"Compare/throughput-durable franz-go-Mrec/s", "Durable with a consumer, million records/s, franz-go"},
		{"Compare/throughput-durable native-Mrec/CPU-s", "Million records per CPU second of client and broker, native"},
		{"Compare/throughput-durable franz-go-Mrec/CPU-s", "Million records per CPU second of client and broker, franz-go"},
	}}
	frontends = suite{"server/internal/extensiontest", "-test.bench HTTPAgainst|InProcessAgainst/batches -test.benchtime 1x -rounds {rounds} -length {length}", [][2]string{
		{"HTTPAgainstKafka http-records/s", "Batches of 100 x 1,000 bytes, records/s, HTTP"},
		{"HTTPAgainstKafka kafka-records/s", "Batches of 100 x 1,000 bytes, records/s, Kafka protocol"},
		{"InProcessAgainstNative/batches in-process-records/s", "Batches of 100 x 100 bytes, records/s, in process"},
		{"InProcessAgainstNative/batches native-records/s", "Batches of 100 x 100 bytes, records/s, native client"},
	}}
	firstWrite = suite{"client", "-test.bench FirstWrite/existing -test.benchtime 1x -rounds {rounds}", [][2]string{
		{"FirstWrite/existing s-for-200", "First write to 200 existing topics, s"},
		{"FirstWrite/existing s-for-2000", "First write to 2,000 existing topics, s"},
	}}
	consolePages = suite{"internal/test/consoletest", "-test.bench Pages -test.benchtime 1x -rounds {rounds}", [][2]string{
		{"Pages slowest-ms", "Slowest console page, ms"},
	}}
	shareGroups = suite{"internal/test/queuetest", "-test.bench ShareConsumer|OffsetCommit -test.benchtime {rounds}x -records 2500000 -length {length}", [][2]string{
		{"ShareConsumer ringlog-records/s", "Records/s, Ringlog"},
		{"ShareConsumer kafka-records/s", "Records/s, Kafka"},
		{"ShareConsumer ringlog-broker-ns/record", "Broker CPU per record, ns, Ringlog"},
		{"ShareConsumer kafka-broker-ns/record", "Broker CPU per record, ns, Kafka"},
		{"OffsetCommit idle-p99-µs", "Offset commits of another group, p99 µs, idle broker"},
		{"OffsetCommit queue-load-p99-µs", "Offset commits of another group, p99 µs, with the queue"},
		{"OffsetCommit consumer-load-p99-µs", "Offset commits of another group, p99 µs, with a plain consumer"},
	}}
	twoDisks = suite{"internal/test/killtest", "-test.bench TwoDisks -test.benchtime 1x -disk-rounds {rounds} -disk-time {length}", [][2]string{
		{"TwoDisks/all one-MB/s", "One disk, MB/s"},
		{"TwoDisks/all two-MB/s", "Two disks, MB/s"},
		{"TwoDisks/all two/one", "Two disks over one"},
	}}
	remote = suite{"internal/test/tiertest", "-test.bench RemoteScan|DuringUpload -test.benchtime 1x -rounds {rounds} -length {length} -mib 256", [][2]string{
		{"RemoteScan native-MB/s", "Remote scan of one partition, native client, MB/s"},
		{"RemoteScan franz-go-8MiB-MB/s", "Remote scan, franz-go with 8 MiB fetches, MB/s"},
		{"RemoteScan franz-go-MB/s", "Remote scan, franz-go with default 1 MiB fetches, MB/s"},
		{"RemoteScan native/download", "Remote scan, native client, over a plain download"},
		{"ProduceDuringUpload local-p99-ms", "Producing 20 MB/s to a local topic, p99 ms"},
		{"ProduceDuringUpload tiered/local", "p99 of a tiered topic, over the local one"},
		{"ProduceDuringUpload control/local", "p99 of the control, over the local topic"},
	}}
)

// program is the absolute path of a binary that prepare builds.
func (o *options) program(name string) string {
	path, _ := filepath.Abs(filepath.Join(o.out, name)) // running it reports the failure
	return path
}

func (s suite) binary(o *options) string { return o.program(filepath.Base(s.dir) + ".test") }

func (s suite) build(ctx context.Context, o *options) error {
	return compile(ctx, "test", s.binary(o), "-c", "-vet=off", "./"+s.dir)
}

func (s suite) run(ctx context.Context, t *taskRun, more ...string) error {
	flags := strings.NewReplacer("{rounds}", fmt.Sprint(t.rounds), "{length}", t.length().String()).Replace(s.flags)
	t.describe("the Go benchmarks of `%s` with `%s`", s.dir, flags)
	broker, errBroker := filepath.Abs(t.ringlog.binary)
	scratch, errScratch := filepath.Abs(t.dir)
	command := gently(ctx, s.binary(t.options), append(strings.Fields("-test.run ^$ -test.v "+flags), append(more, "-binary", broker)...)...)
	command.Dir, command.Env = s.dir, append(os.Environ(), "TMPDIR="+scratch)
	text, err := output(command)
	if err := errors.Join(errBroker, errScratch, err); err != nil {
		return err
	}
	return s.collect(t, text)
}

// collect adds the figures in the output. One may be absent only if a benchmark gave a reason.
func (s suite) collect(t *taskRun, text string) error {
	for _, match := range omission.FindAllStringSubmatch(text, -1) {
		t.omit("%s", match[1]+match[2])
	}
	values := parseBenchmarks(text)
	for _, f := range s.figures {
		if values[f[0]] != nil {
			t.add(f[1], values[f[0]]...)
		} else if t.current.Omitted == nil {
			return fmt.Errorf("the benchmarks did not report %q:\n%s", f[0], text)
		}
	}
	return nil
}

// goBenchmarks runs a suite, with more flags in the smoke profile.
func goBenchmarks(s suite, smokeFlags ...string) *task {
	return &task{s.build, func(ctx context.Context, t *taskRun) error {
		return s.run(ctx, t, pick(t.profile, smokeFlags, nil, nil)...)
	}}
}

func queues(ctx context.Context, t *taskRun) error {
	jars, err := filepath.Abs(t.kafkaJars)
	if err != nil {
		return err
	}
	return shareGroups.run(ctx, t, append(pick(t.profile, []string{"-records", "12000"}, nil, nil), "-kafka-jars", jars, "-warm-max", t.warmMax.String())...)
}

var (
	// omission matches the reason of a skipped benchmark, or one that is logged after "not measured: ".
	omission      = regexp.MustCompile(`\.go:\d+: (?:not measured: (.+)|(.+)\n\s*--- SKIP)`)
	benchmarkLine = regexp.MustCompile(`^Benchmark(\S+?)(?:-\d+)?(?:\s+\d+\s+(.*))?$`)
	loggedValues  = regexp.MustCompile(`^\s+\S+\.go:\d+: (\S+): \[([-+.e\d ]+)\]$`)
)

// parseBenchmarks returns the values in verbose test output by "benchmark unit". A benchmark that
// logs "unit: [values]" has those; otherwise each of its result lines gives one value.
func parseBenchmarks(text string) map[string][]float64 {
	values, logged, name := map[string][]float64{}, map[string]bool{}, ""
	add := func(key, number string) {
		if v, err := strconv.ParseFloat(number, 64); err == nil {
			values[key] = append(values[key], v)
		}
	}
	for line := range strings.SplitSeq(text, "\n") {
		if match := benchmarkLine.FindStringSubmatch(line); match != nil {
			name = match[1]
			for fields := strings.Fields(match[2]); len(fields) >= 2; fields = fields[2:] {
				if key := name + " " + fields[1]; !logged[key] {
					add(key, fields[0])
				}
			}
		} else if match := loggedValues.FindStringSubmatch(line); match != nil {
			key := name + " " + match[1]
			logged[key] = true
			for number := range strings.FieldsSeq(match[2]) {
				add(key, number)
			}
		}
	}
	return values
}

func tiering() *task {
	return &task{
		func(ctx context.Context, o *options) error {
			return errors.Join(o.installSeaweedFS(ctx), remote.build(ctx, o))
		},
		func(ctx context.Context, t *taskRun) error {
			weed, err := filepath.Abs(t.weed)
			if err != nil {
				return err
			}
			// On the broker's file system, its syncfs calls would also write the store.
			dir, err := os.MkdirTemp(memoryDirectory, "peers-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			return remote.run(ctx, t, append(pick(t.profile, []string{"-mib", "64"}, nil, nil), "-weed", weed, "-weed-dir", dir)...)
		},
	}
}

func (o *options) installSeaweedFS(ctx context.Context) error {
	if o.weed != "" {
		return nil
	}
	prefix, err := filepath.Abs("bin/seaweedfs")
	o.weed = filepath.Join(prefix, "bin", "weed")
	if _, missing := os.Stat(o.weed); err != nil || missing == nil {
		return err
	}
	log.Print("installing SeaweedFS with micromamba")
	_, err = output(exec.CommandContext(ctx, "micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", "seaweedfs"))
	return err
}
